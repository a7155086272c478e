name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  make:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        target: [test, test-bench, compat]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # make compat builds the released commit
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
          cache-dependency-path: "**/go.sum"
      # As root, make installs the servers that the tests start, and tests can create network namespaces.
      - run: sudo --preserve-env env "PATH=$PATH" make ${{ matrix.target }}
