name: ci
on: [push, pull_request]
permissions:
  contents: read
jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # lint and the upgrade test need the history
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run # it installs packages, and makes namespaces
