#!/bin/bash
# site.sh QUORATE WORK: the site of one chaos round. It runs each line of its input as a command, and then prints "done". It
# exits when a command fails or its input ends. Its caller runs the clients, and so shares the application host's network.
readonly LOCAL_HOST=app1 DATA_HOSTS=(db1 db2 db3)
# shellcheck source=machines.sh
. "$(dirname "$0")/machines.sh"
# shellcheck source=faults.sh
. "$(dirname "${BASH_SOURCE[0]}")/faults.sh"

# The ports of an earlier round's hosts remain for as long as their last sockets do.
for port in $(ip -brief link show type veth | grep -o '^port[0-9]*'); do ip link delete "$port" || true; done

generate() { # generate default|lossless
  local redis=
  [ "$1" = default ] || redis=', replicas: 2, durability: replicated, settings: {appendfsync: always}'
  cat >tier/hosts.yaml <<END
hosts: {db1: 10.0.0.1, db2: 10.0.0.2, db3: 10.0.0.3, app1: 10.0.0.4}
supervisors: [db1, db2, db3]
routers: [app1]
mariadb: {hosts: [db1, db2, db3]}
redis: {hosts: [db1, db2, db3]$redis}
seaweedfs: {hosts: [db1, db2, db3]}
END
  quorate init tier
  for host in "${DATA_HOSTS[@]}" app1; do new_disk "$host"; done
}

start() {
  for host in "${DATA_HOSTS[@]}" app1; do boot "$host"; done
  for host in "${DATA_HOSTS[@]}" app1; do set_up "$host"; done
}

while read -ra words; do
  echo "$(date -u +%T.%3N) ${words[*]}" >>log/steps
  "${words[@]}" </dev/null >>log/steps 2>&1
  echo "done"
done
