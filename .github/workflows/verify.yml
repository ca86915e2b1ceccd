name: verify
on:
  schedule:
    - cron: "17 19 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: verify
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
      - run: make verify FRESH=1 ARGS=--keep-going
