#!/bin/bash
# chores.sh QUORATE WORK CHORE APPLICATION...: follows the manual's procedures for hosts, under load. CHORE is `replace` or
# `grow`. APPLICATION is the command that runs python/run.py.
# shellcheck source=../../../hosts/machines.sh
. "$(dirname "$0")/../../../hosts/machines.sh"
# shellcheck source=../../../hosts/faults.sh
. "$(dirname "$0")/../../../hosts/faults.sh"
readonly CHORE=$3 APPLICATION=("${@:4}")

application() { PYTHONDONTWRITEBYTECODE=1 nsenter --target "${pids[app1]}" --net "${APPLICATION[@]}" "$@"; }
step() { application "$@" && echo "$SECONDS s: $*"; }
is_healthy() { quorate status >status.txt; }
is_pending() { is_healthy && [ "$(grep '^restart pending' status.txt)" = "$1" ]; } # is_pending LINE: and nothing else
upgrade() { quorate upgrade tier --patience 4 "$@" && echo "$SECONDS s: upgraded"; }

lose() { # lose HOST
  local cut=$EPOCHREALTIME
  power_off "$1"
  echo "$cut $EPOCHREALTIME" >loss
  step await-writes
  step verify
}

buffer_pool_mib() { # buffer_pool_mib HOST: of its running server
  # shellcheck disable=SC2016 # expanded on the host
  MYSQL_PWD=$(cat tier/secrets/mariadb/admin) on "$1" sh -c \
    'mariadb --no-defaults -u admin -S "$(find /var/lib/quorate-agent -type s -name "m*.sock")" -Ne "SELECT @@innodb_buffer_pool_size >> 20"'
}

change_a_setting() {
  sed -i '/^mariadb:/s/256/384/' tier/hosts.yaml
  quorate init tier
  set_up db2
  eventually is_pending 'restart pending on db2: quorate-agent'
  upgrade --json >restarted.json
  [ "$(grep -c '"unit"' restarted.json)" = 3 ]
  for host in db1 db2 db3; do [ "$(buffer_pool_mib $host)" = 384 ]; done
  eventually is_pending ''
  step no-errors
}

add_a_machine() {
  new_hosts db4
  sed -i -e '/^hosts:/s/}/, db4: 10.0.0.6}/' -e '/^\(mariadb\|redis\|seaweedfs\):/s/db3\]/db3, db4]/' tier/hosts.yaml
  upgrade
  quorate redis add 10.0.0.6:7379 --master
  quorate redis add 10.0.0.6:7380
  eventually is_pending ''
  grep -E 'db4 .*healthy .*replica .*master, replica .*volume' status.txt
}

stop_and_start() {
  for address in 10.0.0.1 10.0.0.2 10.0.0.3; do ssh root@$address 'systemctl stop quorate-supervisor'; done
  local stopping=()
  # The application has stopped, so not even Redis may lose a write.
  touch stop-writing
  wait "$writing"
  for host; do
    on "$host" pkill -KILL --full 'systemctl '
    signal "$host" TERM '^[^ ]*quorate '
    { while on "$host" pgrep --full '^[^ ]*quorate ' >/dev/null; do sleep 0.5; done; } &
    stopping+=($!)
  done
  wait "${stopping[@]}"
  for host; do power_off "$host"; done
  for host; do boot "$host"; done
  eventually is_healthy
  step complete
}

replace_a_machine() {
  lose db1
  if upgrade 2>refusal; then false; fi
  grep 'host db1: .*No route' refusal
  new_hosts spare
  sed -i -e 's/db1: 10.0.0.1/spare: 10.0.0.5/' -e 's/db1/spare/' tier/hosts.yaml
  upgrade
  eventually is_pending ''
  cat status.txt
  if grep db1 status.txt; then false; fi
  grep 'survives the loss of any one host' status.txt
  step await-writes
  lose db2
}

cat >tier/hosts.yaml <<END
hosts: {db1: 10.0.0.1, db2: 10.0.0.2, db3: 10.0.0.3, app1: 10.0.0.4}
supervisors: [db1, db2, db3]
routers: [app1]
mariadb: {hosts: [db1, db2, db3], buffer_pool_mib: 256}
redis: {hosts: [db1, db2, db3]}
seaweedfs: {hosts: [db1, db2, db3]}
END
export QUORATE_API=https://10.0.0.2:7003,https://10.0.0.3:7003 QUORATE_CA=tier/secrets/pki/ca.crt QUORATE_TOKEN_FILE=tier/secrets/token
new_hosts db1 db2 db3 app1
upgrade
eventually is_pending ''
eventually application create
application write >log/application 2>&1 &
writing=$!
step await-writes
sleep 2
case $CHORE in
  replace) replace_a_machine ;;
  grow)
    change_a_setting
    add_a_machine
    stop_and_start db1 db2 db3 db4 app1
    ;;
esac
