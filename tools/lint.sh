#!/usr/bin/env bash
# Checks that go.mod is tidy and runs golangci-lint, in all modules or in the named ones:
#
#	tools/lint.sh
#	tools/lint.sh test/e2e
#	PACKAGES=./internal/storage/... tools/lint.sh .
#	tools/lint.sh -short
#
# Most of the time for the modules in $standalone goes into compiling their dependencies. They import
# nothing of ottla, and passed at the commit $passed. -short skips each that has not changed since.
# After changing one, lint it and move $passed forward.
#
# The linters in $everywhere check all code. The others report only lines that were written after
# the commit $baseline, so the script needs the git history.
set -euo pipefail
version=2.16.0
baseline=8107e4bf
everywhere=govet,staticcheck,unused
standalone=deploy/tools
passed=d5ffe4a5

cd "$(dirname "$0")/.."
root=$PWD
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# golangci-lint caches findings with their absolute paths. Another checkout's would escape the
# exclusion rules, which read the source line.
GOLANGCI_LINT_CACHE=$(git rev-parse --absolute-git-dir)/golangci-lint
export GOLANGCI_LINT_CACHE

# A published build is installed in seconds. Without micromamba, Go compiles one in minutes.
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/ottla/golangci-lint-$version
if [ ! -x "$prefix/bin/golangci-lint" ]; then
	echo "installing golangci-lint $version in $prefix" >&2
	if ! { command -v micromamba >/dev/null && micromamba create -q -y -p "$prefix" -c conda-forge "golangci-lint=$version"; }; then
		GOBIN=$prefix/bin go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$version"
	fi
fi

if ! git cat-file -e "$baseline^{commit}" 2>/dev/null; then
	echo "lint: commit $baseline is not in the history (a shallow clone needs: git fetch --unshallow)" >&2
	exit 1
fi

# golangci-lint's own diff would miss renames across the boundary of a module, and files that were
# split. This one covers the whole repository. A temporary index makes untracked files part of it.
cp "$(git rev-parse --git-path index)" "$scratch/index"
GIT_INDEX_FILE=$scratch/index git add --intent-to-add -- '*.go'
GIT_INDEX_FILE=$scratch/index git diff --no-color --no-ext-diff --src-prefix=a/ --dst-prefix=b/ \
	--find-copies=30% -l0 "$baseline" -- '*.go' >"$scratch/all.patch"

lint() { "$prefix/bin/golangci-lint" run --config "$root/.golangci.yaml" "$@" ${PACKAGES:-./...}; }

unchanged() { GIT_INDEX_FILE=$scratch/index git -C "$root" diff --quiet "$passed" -- "$1"; }

short=false
if [ "${1:-}" = -short ]; then
	short=true
	shift
fi

modules=("$@")
if [ $# -eq 0 ]; then
	for file in $(git ls-files go.mod '*/go.mod'); do
		modules+=("$(dirname "$file")")
	done
fi

status=0
for module in "${modules[@]}"; do
	if $short && [[ " $standalone " == *" $module "* ]] && unchanged "$module"; then
		echo "lint $module: skipped, unchanged since $passed"
		continue
	fi
	cd "$root/$module"
	go mod tidy -diff || { echo "lint $module: go.mod or go.sum is not tidy; run make tidy"; status=1; }
	# golangci-lint expects the paths in a patch to be relative to its working directory.
	if [ "$module" = . ]; then
		cp "$scratch/all.patch" "$scratch/module.patch"
	else
		sed -e "s|^+++ b/$module/|+++ b/|" -e t -e 's|^+++ b/|+++ b/other-module/|' "$scratch/all.patch" >"$scratch/module.patch"
	fi
	echo "lint $module: all code"
	lint --enable-only $everywhere || status=1
	echo "lint $module: new lines"
	lint --disable $everywhere --new-from-patch "$scratch/module.patch" || status=1
done
exit $status
