# `make lint` runs govet, staticcheck and unused on all code. It runs the other linters only on lines
# that were written after the baseline commit of tools/lint.sh.
version: "2"

run:
  build-tags: [browser, chaos, conformance, ecosystem, install, interop, kerberos, kubernetes, legacy, mirroring, pipelines, prometheus, registry, release, signin, slow, spec, stores, upgrade]
  relative-path-mode: cfg

linters:
  default: none
  enable:
    - govet
    - staticcheck
    - unused
    # New lines only:
    - errcheck
    - errorlint
    - ineffassign
    - misspell
    - revive
    - unconvert
  settings:
    staticcheck:
      # The defaults of the staticcheck command. golangci-lint would add refactoring hints (QF).
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
    errcheck:
      exclude-functions:
        # Text for a terminal or a buffer. There is nowhere to report that it was not written.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # Flush returns the error of any earlier write.
        - (*bufio.Writer).WriteString
  exclusions:
    generated: disable # govet and staticcheck also see generated files
    rules:
      - path: _test\.go$
        linters: [errcheck]
        text: Close` is not checked
      # A deferred Close releases a reader, or cleans up after an error. Code that writes a file
      # calls Sync or Close explicitly, and those calls are checked.
      - linters: [errcheck]
        source: '^\s*defer .*\.Close\(\)'
      # A bare receive waits for a goroutine to end.
      - linters: [errcheck]
        source: '^\s*<-\w+$'
      # A loop may do all its work in its condition.
      - linters: [revive]
        text: empty-block
        source: '^\s*for '
      # By the contract of io.Reader, io.EOF is never wrapped.
      - linters: [errorlint]
        source: '[!=]= io\.EOF'

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
