#!/usr/bin/env bash
# Builds SeaweedFS 4.53 from its Go module, once, and prints the directory that holds `weed`. conda-forge stops at 4.18.
set -euo pipefail

readonly VERSION=4.53
readonly MODULE=github.com/seaweedfs/seaweedfs
# SeaweedFS's tags are not valid Go module versions.
readonly REVISION=v0.0.0-20261109003541-7506e5f91cd6
readonly PREFIX="$HOME/.cache/quorate-weed-$VERSION"
PATH="$PATH:/usr/local/go/bin"

build() {
  echo "setup: building SeaweedFS $VERSION (about 22 CPU-minutes, and 4 GB in Go's caches)"
  mkdir -p "$PREFIX/bin" "$PREFIX/module"
  cd "$PREFIX/module"
  # `go install` refuses a module with a `replace` directive. As a dependency of this one, that directive is ignored.
  [ -f go.mod ] || go mod init weed-build
  go get "$MODULE/weed@$REVISION"
  CGO_ENABLED=0 go build -ldflags='-s -w' -o weed "$MODULE/weed"
  if [[ $(./weed version) != *" $VERSION "* ]]; then
    echo "setup: $MODULE@$REVISION is not SeaweedFS $VERSION"
    exit 1
  fi
  mv weed "$PREFIX/bin/weed"
}

[ -x "$PREFIX/bin/weed" ] || build >&2
echo "$PREFIX/bin"
