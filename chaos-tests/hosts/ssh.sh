#!/bin/bash
# Replaces ssh for the hosts of machines.sh: runs the last argument as root on the host whose address precedes it.
set -u
address=${*: -2:1}
pid=$(cat "/run/work/pids/${address#root@}" 2>/dev/null)
if [ ! -d "/proc/${pid:-none}" ]; then
  echo "ssh: connect to host $address port 22: No route to host" >&2
  exit 255
fi
exec nsenter --target "$pid" --net --mount --uts --pid sh -c "${*: -1}"
