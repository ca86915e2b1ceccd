# shellcheck shell=bash
# Hosts as namespaces on one switch. A script that sources this file runs in new namespaces. Its first two arguments are the
# program and an empty directory, which becomes the operator's working directory. If it sets LOCAL_HOST, it shares that host's
# network.
set -Eeuo pipefail
[ $$ = 1 ] || { echo "$0 must be the first process of new PID, mount and network namespaces" >&2; exit 2; }
readonly WAIT_S=120
declare -rA ADDRESSES=([db1]=10.0.0.1 [db2]=10.0.0.2 [db3]=10.0.0.3 [app1]=10.0.0.4 [spare]=10.0.0.5 [db4]=10.0.0.6)
PATH=/usr/bin:/usr/sbin:$PATH:$HOME/.local/bin
unset "${!QUORATE_@}"
declare -A pids parents

failed() {
  [ "$BASHPID" = 1 ] || return 0
  tail -n 12 /run/work/log/* | cut -c 1-400 || true
  timeout 10 quorate status || true
  echo "$0 failed in line $1"
}
trap 'failed "$LINENO ${BASH_LINENO[*]}"' ERR

# Nothing below changes the real /usr/bin, /etc or /var/lib.
mount -t tmpfs tmpfs /run
mkdir /run/bin /run/work /run/disks
touch /run/bin/quorate
install "$(dirname "${BASH_SOURCE[0]}")/systemctl.sh" /run/bin/systemctl
install "$(dirname "${BASH_SOURCE[0]}")/ssh.sh" /run/bin/ssh
if weed=$(command -v weed); then install "$weed" /run/bin/weed; fi
mount -t overlay -o lowerdir=/run/bin:/usr/bin overlay /usr/bin
mount --bind "$1" /usr/bin/quorate
mount --rbind "$2" /run/work
cd /run/work || exit
chmod 755 .
mkdir log pids tier
# Without its own address, a bridge takes that of a port, and changes it when that host is lost.
ip link add switch address 02:00:00:00:00:fe type bridge
ip address add "${ADDRESSES[${LOCAL_HOST:-none}]:-10.0.0.254}/24" dev switch
ip link set switch up

on() { nsenter --target "${pids[$1]}" --net --mount --uts --pid "${@:2}"; }

eventually() {
  local end=$((SECONDS + WAIT_S))
  until "$@" >log/last 2>&1; do
    [ $SECONDS -lt $end ] || return 1
    sleep 1
  done
  echo "$SECONDS s: $*"
}

new_disk() { # new_disk HOST: its /etc and /var/lib, without Quorate
  local disk=/run/disks/$1
  mkdir -p "$disk"
  # SeaweedFS derives its number of volumes from the size, which must not depend on this machine's memory.
  mount -t tmpfs -o size=64g,mode=755 tmpfs "$disk"
  mkdir "$disk"/{lib,etc,upper,work}
  mount -t overlay -o "lowerdir=/etc,upperdir=$disk/upper,workdir=$disk/work" overlay "$disk/etc"
  rm -rf "$disk/etc/quorate" "$disk/etc/systemd/system/multi-user.target.wants"
}

boot() { # boot HOST: from its disk, with the units that are enabled there
  local network=(--net)
  [ "$1" != "${LOCAL_HOST:-}" ] || network=()
  unshare "${network[@]}" --uts --pid --fork --kill-child --mount-proc sleep infinity 2>>"log/$1" &
  local parent=$! pid='' address=${ADDRESSES[$1]}
  until pid=$(xargs <"/proc/$parent/task/$parent/children") && grep -qsx sleep "/proc/$pid/comm"; do sleep 0.05; done
  pids[$1]=$pid parents[$1]=$parent
  echo "$pid" >"pids/$address"
  if [ ${#network[@]} != 0 ]; then
    ip link add "port$pid" master switch up type veth peer name eth0 address "02:00:00:00:00:0${address##*.}" netns "$pid"
    on "$1" sh -ec "ip address add $address/24 dev eth0; ip link set eth0 up"
  fi
  # The hostname differs from the name in hosts.yaml, so that a server which reports it is noticed.
  on "$1" sh -ec "
    hostname $1-machine
    ip link set lo up
    mount -t tmpfs tmpfs /tmp
    mount --bind /run/disks/$1/lib /var/lib
    mount --bind /run/disks/$1/etc /etc
    systemctl default"
}

new_hosts() { # new_hosts HOST...: boots them with empty disks
  local host
  for host; do
    new_disk "$host"
    boot "$host"
  done
}

unplug() { ip link set "port${pids[$1]}" nomaster; }
plug_in() { ip link set "port${pids[$1]}" master switch; }

power_off() { # power_off HOST: its disk stays
  # The link goes first, so that no peer receives a FIN or RST. A PID namespace ends with its first process.
  unplug "$1"
  kill -KILL "${pids[$1]}"
  wait "${parents[$1]}" 2>/dev/null || true
}

set_up() { on "$1" sh "/run/work/tier/hosts/$1/install.sh" "${@:2}"; }
