#!/usr/bin/env bash
# Debian 13 in a folder, for running Quorate with the MariaDB 11.8 that it brings. Needs root.
#
#   scripts/debian13.sh make            make the folder if it is missing (a few minutes, once) and print its path
#   scripts/debian13.sh run COMMAND...  run a command in it, with this checkout and its build output at their own paths
#   scripts/debian13.sh exec COMMAND... as run, but become the command: for a server whose parent must know its process
#   scripts/debian13.sh test            the essential tests there, and an upgrade from this machine's MariaDB to that one
#   scripts/debian13.sh remove          delete it
#
# The folder is $QUORATE_DEBIAN13, or ~/.cache/quorate/debian13. What a command mounts and starts there ends with it.
set -euo pipefail

readonly SUITE=trixie
readonly MIRROR=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
readonly ROOT=${QUORATE_DEBIAN13:-${XDG_CACHE_HOME:-$HOME/.cache}/quorate/debian13}
CHECKOUT=$(cd "$(dirname "$0")/.." && pwd)
readonly CHECKOUT
readonly TARGET=${CARGO_TARGET_DIR:-$CHECKOUT/target}
readonly CARGO=${CARGO:-cargo}

# Lab tests that run there: a crash, a handover, a copy of a whole data directory, events, and accounts without their rights.
readonly TESTS=(
  faults::a_killed_primary_is_replaced_loses_nothing_and_comes_back_as_a_replica
  faults::a_switchover_loses_nothing
  rebuild::a_node_that_diverged_is_rebuilt_by_itself_while_writes_go_on
  events::exactly_the_enabled_events_run_on_exactly_the_primary_after_each_failover
  outages::a_privilege_that_all_nodes_lack_is_back_after_a_restart_and_blocks_no_failover
)
# The backup, restore and adoption tests that need no other engine.
readonly BACKUP_TESTS=(adopt_live:: archive:: datadir:: overwrite:: revert:: schemas::some scenarios:: tables:: zones:: --skip all_three_engines)

say() { printf 'debian13: %s\n' "$*" >&2; }
die() {
  say "$*"
  exit 1
}

install_debootstrap() {
  command -v debootstrap >/dev/null && return
  command -v apt-get >/dev/null || die "debootstrap is missing: install it"
  say "installing debootstrap"
  apt-get update -q >&2 && apt-get install -q -y --no-install-recommends debootstrap >&2
}

# Built beside its final place: a folder under the final name is whole.
make_folder() {
  [ ! -d "$ROOT" ] || return 0
  local part=$ROOT.part
  install_debootstrap
  say "making $ROOT (about 700 MB, a few minutes)"
  rm -rf "$part"
  mkdir -p "$(dirname "$ROOT")"
  debootstrap --variant=minbase "$SUITE" "$part" "$MIRROR" >&2
  install_packages "$part"
  mv "$part" "$ROOT"
}

install_packages() { # install_packages FOLDER
  # A lab starts its own servers; the package must not start one.
  printf '#!/bin/sh\nexit 101\n' >"$1/usr/sbin/policy-rc.d"
  chmod 755 "$1/usr/sbin/policy-rc.d"
  cat /etc/resolv.conf >"$1/etc/resolv.conf"
  as_parent "$1" env DEBIAN_FRONTEND=noninteractive \
    apt-get install -q -y --no-install-recommends mariadb-server mariadb-backup age zstd >&2
  as_parent "$1" apt-get clean
}

# With mounts of its own, which the kernel removes with the command.
# shellcheck disable=SC2016 # expanded by the inner shell
readonly ENTER='
  root=$1 checkout=$2 target=$3
  shift 3
  if [ $$ = 1 ]; then mount -t proc proc "$root/proc"; else mount --rbind /proc "$root/proc"; fi
  mount --rbind /dev "$root/dev"
  mount --bind /tmp "$root/tmp"
  for dir in "$checkout" "$target"; do
    mkdir -p "$dir" "$root$dir"
    mount --bind "$dir" "$root$dir"
  done
  exec chroot "$root" "$@"'

# Everything that the command starts ends with it.
as_parent() { # as_parent FOLDER COMMAND...
  unshare --mount --pid --fork --kill-child -- bash -euc "$ENTER" bash "$1" "$CHECKOUT" "$TARGET" "${@:2}"
}

become() { # become COMMAND...
  exec unshare --mount -- bash -euc "$ENTER" bash "$ROOT" "$CHECKOUT" "$TARGET" "$@"
}

test_program() { # test_program NAME: builds it and prints its path
  local path
  path=$("$CARGO" test --locked --workspace --test "$1" --no-run 2>&1 | tee /dev/stderr |
    sed -n 's/.*Executable .*(\(.*\))$/\1/p')
  [ -n "$path" ] || die "the $1 tests cannot be built"
  case $path in /*) printf '%s\n' "$path" ;; *) printf '%s\n' "$CHECKOUT/$path" ;; esac
}

run_tests() {
  local lab backup router
  "$CARGO" build --locked --workspace --bin quorate --examples
  lab=$(test_program lab)
  backup=$(test_program backup)
  router=$(test_program router)
  as_parent "$ROOT" mariadbd --version
  as_parent "$ROOT" "$TARGET/debug/quorate" lab demo --once
  as_parent "$ROOT" "$lab" --exact --test-threads 1 "${TESTS[@]}"
  as_parent "$ROOT" "$router" the_stock_client_gets_tls_on_every_port
  as_parent "$ROOT" "$backup" --test-threads 1 "${BACKUP_TESTS[@]}"
  "$lab" --exact --ignored mixed::a_tier_is_upgraded_node_by_node_under_load_and_loses_nothing
}

main() {
  [ "$(id -u)" = 0 ] || die "needs root, for chroot"
  case "${1:-}" in
  make)
    make_folder
    printf '%s\n' "$ROOT"
    ;;
  run | exec)
    [ $# -gt 1 ] || die "$1 what?"
    make_folder
    if [ "$1" = exec ]; then become "${@:2}"; else as_parent "$ROOT" "${@:2}"; fi
    ;;
  test)
    make_folder
    run_tests
    ;;
  remove) rm -rf "$ROOT" "$ROOT.part" ;;
  *) die "usage: scripts/debian13.sh make | run COMMAND... | exec COMMAND... | test | remove" ;;
  esac
}

main "$@"
