name: verify
on:
  schedule:
    - cron: "17 19 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: verify
env:
  RUSTUP_TOOLCHAIN: "1.100"
jobs:
  verify:
    runs-on: [self-hosted, linux, x64]
    timeout-minutes: 840
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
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
      - run: make verify FRESH=1 ARGS=--keep-going
