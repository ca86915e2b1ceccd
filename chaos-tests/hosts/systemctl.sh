#!/bin/bash
# Replaces systemctl on hosts without systemd. `enable` runs the units' own commands, as their user, with their environment,
# condition and restart policy. `default` does so again after a boot.
set -u
shopt -s nullglob
readonly UNITS=/etc/systemd/system
readonly ENABLED=$UNITS/multi-user.target.wants

setting() { sed -z 's/\\\n//g' "$UNITS/$unit" "$UNITS/$unit.d"/*.conf | sed -n "s/^$1=//p"; }

execute() {
  local words
  read -ra words <<<"$(setting "$1")"
  [ ${#words[@]} = 0 ] ||
    setpriv --reuid "$user" --regid "$(id -g "$user")" --clear-groups --no-new-privs \
      env -i "PATH=$PATH" "${environment[@]}" "${words[@]}"
}

supervise() {
  local path
  path=$(setting ConditionPathExists)
  case $path in
    !*) [ ! -e "${path#!}" ] || exit ;;
    ?*) [ -e "$path" ] || exit ;;
  esac
  user=$(setting User)
  # A line can have several assignments, which xargs splits and unquotes as systemd does.
  mapfile -t environment < <(setting Environment | xargs -r printf '%s\n')
  cd "/$(setting WorkingDirectory)" || exit
  until execute ExecStartPre && execute ExecStart && execute ExecStartPost && [ "$(setting Restart)" != always ]; do
    sleep "$(setting RestartSec)"
  done
}

start() { supervise </dev/null >>"/run/work/log/$HOSTNAME-$unit" 2>&1 & }

case $1 in
  enable)
    mkdir -p "$ENABLED"
    for unit; do
      # An enabled unit is already running.
      if [[ $unit == *.service && ! -e $ENABLED/$unit ]]; then ln -s "$UNITS/$unit" "$ENABLED" && start; fi
    done
    ;;
  default) for link in "$ENABLED"/*.service; do unit=${link##*/} && start; done ;;
esac
