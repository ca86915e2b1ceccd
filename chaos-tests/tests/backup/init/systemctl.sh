#!/bin/bash
# Replaces systemctl on hosts without systemd: `enable` runs the units' own commands, as their user, with their restart policy.
set -u
[ "$1" = enable ] || exit 0

setting() { sed -z 's/\\\n//g' "/etc/systemd/system/$unit" | sed -n "s/^$1=//p"; }

execute() {
  local words
  read -ra words <<<"$(setting "$1")"
  [ ${#words[@]} = 0 ] ||
    setpriv --reuid "$user" --regid "$(id -g "$user")" --clear-groups --no-new-privs env -i "PATH=$PATH" "${words[@]}"
}

supervise() {
  user=$(setting User)
  cd "/$(setting WorkingDirectory)" || exit
  until execute ExecStartPre && execute ExecStart && execute ExecStartPost && [ "$(setting Restart)" != always ]; do
    sleep "$(setting RestartSec)"
  done
}

for unit; do
  if [[ $unit == *.service ]]; then supervise </dev/null >"/mnt/log/$HOSTNAME-$unit" 2>&1 & fi
done
