name: ci
on:
  push: # the gate; for a tag, all parts
  pull_request: # the gate
  schedule: # all parts
    - cron: "17 3 * * *"
  workflow_dispatch: # all parts
permissions:
  contents: read
jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # lint and the upgrade test need the history
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run $PARTS # it installs packages, and makes namespaces
        env:
          PARTS: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag') && 'all' || '' }}
