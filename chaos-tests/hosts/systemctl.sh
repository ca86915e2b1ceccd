#!/bin/bash
# Replaces systemctl on hosts without systemd. `enable` runs the units' own commands, as their user, with their environment,
# condition and restart policy. `default` does so again after a boot. `stop` and `restart` take one unit.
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

start() {
  supervise </dev/null >>"/run/work/log/$HOSTNAME-$unit" 2>&1 &
  echo $! >"/tmp/$unit.pid"
}

stop() { # As with KillMode=mixed, only the main process gets SIGTERM.
  local loop main
  loop=$(cat "/tmp/$unit.pid") || exit
  kill -STOP "$loop"
  main=$(pgrep --parent "$loop")
  kill -KILL "$loop"
  [ -z "$main" ] || kill -TERM "$main"
  # The host's first process reaps nothing.
  while grep -qs '^State:\s*[^Z[:space:]]' "/proc/${main:-none}/status"; do sleep 0.1; done
}

case $1 in
  enable)
    mkdir -p "$ENABLED"
    for unit; do
      # An enabled unit is already running.
      if [[ $unit == *.service && ! -e $ENABLED/$unit ]]; then ln -s "$UNITS/$unit" "$ENABLED" && start; fi
    done
    ;;
  stop) unit=${2%.service}.service && stop ;;
  restart) unit=${2%.service}.service && stop && start ;;
  default) for link in "$ENABLED"/*.service; do unit=${link##*/} && start; done ;;
esac
