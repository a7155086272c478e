name: Newest dependencies and advisories

on:
  schedule:
    - cron: "17 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-latest:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable # a dependency may need a newer Go than Stint does
          cache: false
      # GitHub sets CI, which makes a version that cannot be downloaded a failure.
      - run: sudo make redis && make test-latest

  # The same check as in release.yaml, so that a release is not the first to find an advisory.
  vulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27" # the Go that builds releases; go.mod would select its oldest patch release
          check-latest: true
          cache: false
      - run: make vulncheck
