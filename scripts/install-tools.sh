#!/usr/bin/env bash
# Installs the pinned test runner and linters and links them into ~/.cache/quorate-tools/bin.
# Called by `scripts/setup.sh --dev`, which checks for cargo, Python and npm.
# With --audit, for `make audit`, it installs only cargo-deny.
#
# Each version has its own directory, and its link is created last, so an interrupted
# installation or a changed pin is picked up by the next run.
set -euo pipefail

readonly NEXTEST=0.9.132
readonly DENY=0.19.0
readonly SHELLCHECK=0.11.0
readonly RUFF=0.17.8
readonly MYPY=2.5.0
readonly ESLINT=10.17.0
readonly ESLINT_JS=10.0.1
readonly ESLINT_GLOBALS=17.16.0

readonly TOOLS="$HOME/.cache/quorate-tools"
PATH="$TOOLS/bin:$PATH"

say() { printf 'setup: %s\n' "$*"; }
die() {
  say "$@" >&2
  exit 1
}

# Succeeds if the pinned version is linked, or is the first one on PATH.
installed() { # NAME VERSION
  if [ -x "$TOOLS/bin/$1" ] && [ "$TOOLS/bin/$1" -ef "$TOOLS/$1-$2/bin/$1" ]; then
    return 0
  fi
  local reported
  reported=$("$1" --version 2>/dev/null) && grep -qE "(^|[ v])${2//./\\.}( |$)" <<<"$reported"
}

# Each source takes NAME VERSION DIRECTORY and creates DIRECTORY/bin/NAME.
install_from() { # SOURCE NAME VERSION DIRECTORY
  local conda
  case $1 in
  conda-forge)
    conda=$(command -v micromamba || command -v mamba || command -v conda) || return 1
    say "installing $2 $3 from conda-forge"
    timeout --foreground 10m "$conda" create --yes --quiet --prefix "$4" \
      --override-channels --channel conda-forge "$2=$3" >/dev/null
    ;;
  crates.io)
    say "compiling $2 $3 (several minutes; with micromamba installed, it is downloaded instead)"
    env -u CARGO_TARGET_DIR timeout --foreground 60m cargo install --locked --root "$4" --version "$3" "$2"
    ;;
  PyPI)
    say "installing $2 $3 from PyPI"
    python3 -m venv "$4" &&
      timeout --foreground 10m "$4/bin/pip" install --quiet --disable-pip-version-check "$2==$3"
    ;;
  npm)
    say "installing $2 $3 from npm"
    timeout --foreground 10m npm install --global --prefix "$4" --ignore-scripts --no-audit --no-fund \
      --loglevel=error "$2@$3" "@eslint/js@$ESLINT_JS" "globals@$ESLINT_GLOBALS" >/dev/null
    ;;
  esac
}

# Tries the sources in order.
ensure() { # NAME VERSION SOURCE...
  local name=$1 version=$2 directory="$TOOLS/$1-$2" source
  if installed "$name" "$version"; then
    return 0
  fi
  mkdir -p "$TOOLS/bin"
  for source in "${@:3}"; do
    rm -rf "$directory"
    if install_from "$source" "$name" "$version" "$directory" </dev/null && [ -x "$directory/bin/$name" ]; then
      ln -sf "$directory/bin/$name" "$TOOLS/bin/$name"
      return 0
    fi
  done
  rm -rf "$directory"
  return 1
}

require() { # NAME VERSION SOURCE...
  ensure "$@" || die "cannot install $1 $2 (tried: ${*:3}). Fix the error above, or put that version on PATH."
}

[ "${1:-}" = --audit ] || require cargo-nextest "$NEXTEST" conda-forge crates.io
require cargo-deny "$DENY" conda-forge crates.io
[ "${1:-}" != --audit ] || exit 0
require ruff "$RUFF" PyPI conda-forge
require mypy "$MYPY" PyPI conda-forge
require eslint "$ESLINT" npm
# Without conda-forge, setup.sh installs Debian's package.
ensure shellcheck "$SHELLCHECK" conda-forge || true
