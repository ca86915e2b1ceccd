#!/usr/bin/env bash
# Installs SeaweedFS as ~/.local/bin/weed, unless there is a `weed` already. Debian has no package,
# so it comes from conda-forge or, failing that, from SeaweedFS's own release archive.
#
#   QUORATE_WEED_BASE_URL  a mirror of the releases, with VERSION/linux_ARCH.tar.gz and its .md5
set -euo pipefail

readonly VERSION=4.18
readonly BASE_URL=${QUORATE_WEED_BASE_URL:-https://github.com/seaweedfs/seaweedfs/releases/download}
readonly PREFIX="$HOME/.cache/quorate-weed"
readonly LINK="$HOME/.local/bin/weed"

say() { printf 'setup: %s\n' "$*"; }
die() {
  say "SeaweedFS $VERSION is not installed: $*" >&2
  say "set QUORATE_WEED_BASE_URL to a mirror of its releases, or put \`weed\` $VERSION or later on PATH" >&2
  exit 1
}

from_conda() {
  local conda
  conda=$(command -v micromamba || command -v mamba || command -v conda) || return 1
  say "installing SeaweedFS $VERSION from conda-forge"
  rm -rf "$PREFIX"
  timeout --foreground 10m "$conda" create --yes --quiet --prefix "$PREFIX" \
    --override-channels --channel conda-forge "seaweedfs=$VERSION" </dev/null >/dev/null
}

download() { # URL FILE
  curl --fail --silent --show-error --location --connect-timeout 10 --max-time 600 \
    --speed-limit 1024 --speed-time 30 --retry 2 --retry-max-time 60 --output "$2" "$1" ||
    die "cannot download $1"
}

from_archive() {
  local arch url expected actual
  case $(uname -m) in
  x86_64) arch=amd64 ;;
  aarch64 | arm64) arch=arm64 ;;
  *) die "only amd64 and arm64 archives are supported, and this machine is $(uname -m)" ;;
  esac
  command -v curl >/dev/null || die "curl is missing (apt-get install curl ca-certificates)"
  url="${BASE_URL%/}/$VERSION/linux_$arch.tar.gz"
  say "downloading $url"

  # On the destination's file system, so that the final rename is atomic.
  mkdir -p "$PREFIX/bin"
  staging=$(mktemp -d "$PREFIX/download.XXXXXX")
  trap 'rm -rf "$staging"' EXIT

  # Upstream publishes MD5. It detects a damaged download; authenticity rests on HTTPS.
  download "$url.md5" "$staging/md5"
  read -r expected _ <"$staging/md5" || true
  [[ $expected =~ ^[0-9a-f]{32}$ ]] || die "$url.md5 does not contain an MD5 checksum"
  download "$url" "$staging/archive"
  actual=$(md5sum <"$staging/archive")
  actual=${actual%% *}
  [ "$actual" = "$expected" ] || die "checksum mismatch for $url: expected $expected, got $actual"

  tar -xzf "$staging/archive" -C "$staging" --no-same-owner weed || die "cannot extract \`weed\` from $url"
  chmod 755 "$staging/weed"
  timeout 60 "$staging/weed" version >/dev/null || die "\`weed\` from $url does not run on this machine"
  mv -f "$staging/weed" "$PREFIX/bin/weed"
}

if command -v weed >/dev/null || [ -x "$LINK" ]; then
  exit 0
fi
from_conda || from_archive
mkdir -p "${LINK%/*}"
ln -sf "$PREFIX/bin/weed" "$LINK"
say "installed $LINK"
