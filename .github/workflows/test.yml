# The Kubernetes step needs root and cgroup v1 on Debian 12, which GitHub's own runners lack. Code from a fork must not
# run as root on that machine, so this runs for pushes, and not for pull requests.
name: test
on:
  push:
    branches: ["**"]
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true
env:
  RUSTUP_TOOLCHAIN: "1.100"
jobs:
  test:
    runs-on: [self-hosted, linux, x64]
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.100 --profile minimal --component rustfmt,clippy
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      # GCC 16 and Maven 3.10 come with the runner; scripts/setup.sh checks their versions.
      - run: .ci/run
