#!/usr/bin/env bash
# Compares ottlatest with kfake, each in a module of its own outside the checkout: the modules that a
# test compiles, the CPU time to build it again after an edit, and how long it runs.
set -euo pipefail
kfake=github.com/twmb/franz-go/pkg/kfake@v0.0.0-20260918054303-01f206a7e32c
here=$(cd "$(dirname "$0")" && pwd)
client=$(go -C "$here" list -m -f '{{.Path}}@{{.Version}}' github.com/twmb/franz-go)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
export GOFLAGS= TIMEFORMAT='%U s user, %S s system to rebuild'

for broker in ottlatest kfake; do
	mkdir "$scratch/$broker" && cd "$scratch/$broker"
	cp "$here/testdata/app_test.go" "$here/testdata/${broker}_test.go" .
	{ go mod init app && go mod edit -replace ottla="$here/../../.." -require $kfake -require "$client" && go mod tidy; } 2>/dev/null
	go test >/dev/null
	echo "$broker: $(go list -deps -test -f '{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}' | sort -u | wc -l) modules"
done
for round in 1 2 3; do
	for broker in ottlatest kfake; do
		cd "$scratch/$broker"
		echo "== $broker, round $round"
		echo "func init() { println($round) }" >>app_test.go
		time go test >/dev/null
		go test -run '^$' -bench . -benchtime 20x | grep ^Benchmark
	done
done
