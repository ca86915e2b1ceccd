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
jobs:
  test:
    runs-on: [self-hosted, linux, x64]
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: .ci/run
