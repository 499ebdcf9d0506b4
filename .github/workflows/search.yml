name: Search

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      minutes:
        description: How long to search, at most 300 minutes
        default: "60"

permissions:
  contents: read

jobs:
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: 1.26.x
          check-latest: true
      - run: .ci/search "$MINUTES"
        timeout-minutes: 340 # before the job's limit, so that the findings are kept
        env:
          MINUTES: ${{ inputs.minutes || 300 }}
      - name: Make a patch of the failing seeds and fuzz inputs
        if: failure()
        run: |
          git add --all
          git diff --cached --binary >/tmp/findings.patch
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: findings
          path: |
            /tmp/findings.patch
            /tmp/ottla-churn*/**/*.pprof

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: 1.26.x
          check-latest: true
      - run: go tool -modfile=tools/go.mod govulncheck ./...
