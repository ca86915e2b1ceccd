# Attaches the offline bundle to a tag's release, so that users need not compile.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
env:
  RUSTUP_TOOLCHAIN: "1.100"
jobs:
  bundle:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.100 --profile minimal
      - run: make bundle CARGO_TARGET_DIR="$RUNNER_TEMP/target"
      - name: Attach the bundle and its checksum
        working-directory: ${{ runner.temp }}/target
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          # This fails if the tag is not the program's version.
          sha256sum "quorate-${GITHUB_REF_NAME#v}"-*.tar.gz >SHA256SUMS
          gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md."
          gh release upload "$GITHUB_REF_NAME" --clobber quorate-*.tar.gz SHA256SUMS
