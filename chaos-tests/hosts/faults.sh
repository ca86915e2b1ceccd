# shellcheck shell=bash disable=SC2154
# Faults of the hosts of machines.sh. Signals and packet filters stay within a host's own namespaces.

disk() { echo "/run/disks/$1/lib"; }
units() { find "tier/hosts/$1/etc/systemd/system" -name '*.service' -printf '%f\n'; }

# Processes

signal() { # signal HOST SIGNAL PATTERN: to the host's processes whose command line matches
  on "$1" pkill "-$2" --full "$3"
}
crash_mariadb() { signal "$1" KILL '^[^ ]*mariadbd '; }
crash_redis() { signal "$1" KILL '^[^ ]*redis-server '; }
crash_seaweedfs() { signal "$1" KILL '^[^ ]*weed '; }
freeze() { on "$1" sh -c 'kill -STOP -1'; }
thaw() { on "$1" sh -c 'kill -CONT -1'; }

# The network

drop() { # drop HOST MATCH...: the matching packets that reach it from other hosts
  on "$1" nft "add table ip faults; add chain ip faults input { type filter hook input priority 0; }
    add rule ip faults input iifname != lo ${*:2} drop"
}

lose_packets() { # lose_packets HOST PERCENT: in each direction
  local other
  drop "$1" numgen random mod 100 '<' "$2"
  for other in "${DATA_HOSTS[@]}" app1; do
    [ "$other" = "$1" ] || drop "$other" ip saddr "${ADDRESSES[$1]}" numgen random mod 100 '<' "$2"
  done
}

block() { drop "$2" ip saddr "${ADDRESSES[$1]}"; } # block FROM TO

# The operator's commands run on the application host too, and must keep reaching the API.
block_router() { drop "$1" ip saddr "${ADDRESSES[app1]}" tcp dport != 7003; }

repair_network() {
  local host
  for host in "${DATA_HOSTS[@]}" app1; do on "$host" nft flush ruleset; done
}

# Disks

mount_disk() { # mount_disk HOST DIRECTORY: before the host boots
  mountpoint "$2"
  mount --bind "$2" "$(disk "$1")"
}

copy_disk() { cp -a --sparse=always "$(disk "$1")" "/run/disks/$1/copy"; }

boot_from_copy() {
  mount --bind "/run/disks/$1/copy" "$(disk "$1")"
  boot "$1"
}

# Clocks

set_environment() { # set_environment HOST ASSIGNMENT...: of all its units, before they start
  local unit
  for unit in $(units "$1"); do
    mkdir -p "/run/disks/$1/etc/systemd/system/$unit.d"
    echo "Environment=${*:2}" >"/run/disks/$1/etc/systemd/system/$unit.d/chaos.conf"
  done
}

# Logs

declare -A journals

start_journal() { # start_journal HOST: its units log into one pipe, as with journald
  local unit
  mkfifo "journal-$1"
  for unit in $(units "$1"); do ln -s "../journal-$1" "log/$1-machine-$unit"; done
  cat <>"journal-$1" >>"log/$1-journal" &
  journals[$1]=$!
}

stall_journal() {
  kill -STOP "${journals[$1]}"
  # This ends with an error once the pipe is full.
  yes '' | dd of="journal-$1" bs=1 oflag=nonblock || true
}

# Supervisors

move_supervisor() { # move_supervisor HOST: retires its supervisor, and starts one on the host `spare`
  rm "/run/disks/$1/etc/systemd/system/multi-user.target.wants/quorate-supervisor.service"
  power_off "$1"
  sed -i -e "/^supervisors:/s/$1/spare/" -e "/^hosts:/s/}/, spare: ${ADDRESSES[spare]}}/" tier/hosts.yaml
  quorate init tier
  boot "$1"
  new_hosts spare
  for host in "${DATA_HOSTS[@]}" app1 spare; do set_up "$host"; done
}

restart_supervisor() { signal "$1" TERM '^[^ ]*quorate supervise '; }
restart_agents() { signal "$1" TERM '^[^ ]*quorate (agent|route|redis serve|storage serve) '; }

# Maintenance

# The agents of these roles stand still with their servers, so nothing restarts them.
declare -rA SERVICES=([supervisor]='quorate supervise ' [mariadb]='(quorate agent|mariadbd) ' [volume]='(quorate storage serve|weed) (.* )?volume ')
freeze_service() { signal "$1" STOP "^[^ ]*${SERVICES[$2]}"; } # freeze_service HOST SERVICE

shut_down() { # shut_down HOST: stops its units in order, as systemd does, and switches it off
  on "$1" pkill -KILL --full 'systemctl '
  signal "$1" TERM '^[^ ]*quorate (agent|supervise|redis serve|storage serve) ' || true
  while on "$1" pgrep --full '^[^ ]*quorate (agent|supervise|redis serve|storage serve) '; do sleep 0.5; done
  signal "$1" TERM '^[^ ]*quorate route ' || true
  sleep 1
  power_off "$1"
}
