#!/bin/bash
# host_loss.sh QUORATE WORK APPLICATION...: installs three data hosts and an application host with default settings, and loses
# the host of the MariaDB primary under load. APPLICATION is the command that runs python/run.py.
# shellcheck source=../../../hosts/machines.sh
. "$(dirname "$0")/../../../hosts/machines.sh"
readonly HOSTS=(db1 db2 db3 app1) APPLICATION=("${@:3}")

# It gets only the host's network, because the host's /tmp and /var/lib could hide its files.
application() { PYTHONDONTWRITEBYTECODE=1 nsenter --target "${pids[app1]}" --net "${APPLICATION[@]}" "$@"; }
step() { application "$@" && echo "$SECONDS s: $*"; }
is_healthy() { quorate status --json >status.json; }
is_degraded() { ! is_healthy && application degraded "$lost"; }

cat >tier/hosts.yaml <<END
hosts: {db1: 10.0.0.1, db2: 10.0.0.2, db3: 10.0.0.3, app1: 10.0.0.4}
supervisors: [db1, db2, db3]
routers: [app1]
mariadb: {hosts: [db1, db2, db3]}
redis: {hosts: [db1, db2, db3]}
seaweedfs: {hosts: [db1, db2, db3]}
END
quorate init tier
export QUORATE_API=https://10.0.0.1:7003,https://10.0.0.2:7003,https://10.0.0.3:7003
export QUORATE_CA=tier/secrets/pki/ca.crt QUORATE_TOKEN_FILE=tier/secrets/token
new_hosts "${HOSTS[@]}"
for host in "${HOSTS[@]}"; do set_up "$host"; done
eventually is_healthy
eventually application create

application write >log/application 2>&1 &
step await-writes
eventually is_healthy
application host-names
lost=$(application primary-host)

echo "$SECONDS s: $lost loses power"
cut=$EPOCHREALTIME
power_off "$lost"
echo "$cut $EPOCHREALTIME" >loss
step await-writes
is_degraded
# Once the host is back, its disk could hide a write that only it had.
step verify
is_degraded
application host-names

echo "$SECONDS s: $lost boots"
boot "$lost"
eventually is_healthy
application host-names
step await-writes
step verify
application gaps
