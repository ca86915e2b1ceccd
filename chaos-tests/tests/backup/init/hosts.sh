#!/bin/bash
# hosts.sh QUORATE WORK mariadb|all: follows docs/install.md on three hosts, with `all` up to the restore of a lost tier.
# shellcheck source=../../../hosts/machines.sh
. "$(dirname "$0")/../../../hosts/machines.sh"
readonly HOSTS=(db1 db2 db3) SCOPE=$3

sql() { MYSQL_PWD=$(<passwords/mariadb/app) on db3 mariadb --no-defaults -h 127.0.0.1 -P "$SQL_PORT" -u app -Ne "$1"; }
redis() { REDISCLI_AUTH=$(<passwords/redis) on db3 redis-cli -p 6579 -e "$@"; }
s3() {
  echo "user = app:$(<passwords/s3)" | on db3 curl -sS --fail-with-body --noproxy '*' --max-time 60 --config - \
    --aws-sigv4 aws:amz:us-east-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD "http://127.0.0.1:8533/$1" "${@:2}"
}
worker_is_connected() { [[ $(quorate status --json) == *'"encrypted": true'* ]]; }
refuses() { if "${@:2}" 2>log/last; then false; else grep -q "$1" log/last; fi; }

# `quorate init` refuses a repository below /run.
mount -t tmpfs tmpfs /mnt
install -d -o mysql /mnt/repository
cat >tier/hosts.yaml <<END
hosts: {db1: 10.0.0.1, db2: 10.0.0.2, db3: 10.0.0.3}
supervisors: [db1, db2, db3]
routers: [db3]
mariadb: {hosts: [db1, db2, db3], buffer_pool_mib: 48}
backup: {host: db3, repository: /mnt/repository, schedule: {interval_s: 0}}
END
[ "$SCOPE" != all ] || cat >>tier/hosts.yaml <<END
redis: {hosts: [db1, db2, db3], maxmemory_mib: 64}
seaweedfs: {hosts: [db1, db2, db3], volume_mib: 16}
END
new_hosts "${HOSTS[@]}"
SQL_PORT=3306 API_PORT=7003
if [ "$SCOPE" = all ]; then
  # The old servers keep their ports, and the routers take MaxScale's.
  for port in 3306 6379 7001 9333; do
    on db1 redis-server --port $port --save '' --daemonize yes --pidfile /tmp/old.pid
    eventually on db1 redis-cli -p $port PING
  done
  quorate init tier
  refuses "listen on 0.0.0.0:7001 0.0.0.0:9333 127.0.0.1:3306 127.0.0.1:6379;" set_up db1
  on db1 test ! -e /etc/quorate
  printf '%s\n' '[db]' type=server address=old '[s]' type=service router=readwritesplit max_replication_lag=2s \
    '[l]' type=listener service=s port=4006 >maxscale.cnf
  { printf 'port_offset: 200\nrouter:\n' && quorate adopt --maxscale maxscale.cnf | sed 's/^/  /'; } >>tier/hosts.yaml
  SQL_PORT=4006 API_PORT=7203
fi
quorate init tier
cp -r tier/secrets passwords
export QUORATE_API=https://10.0.0.1:$API_PORT QUORATE_CA=tier/secrets/pki/ca.crt QUORATE_TOKEN_FILE=passwords/token
# This needs the systemd package, which `make test` does not install.
[ "$SCOPE" != all ] || systemd-analyze verify --man=no --recursive-errors=no tier/hosts/db1/etc/systemd/system/* tier/hosts/db3/etc/systemd/system/*backup*

for host in "${HOSTS[@]}"; do set_up "$host"; done
refuses "this host has 'db1 " on db1 sh /run/work/tier/hosts/db2/install.sh
refuses "denied" on db3 runuser -u quorate -- env LC_ALL=C cat /etc/quorate/backup/secrets/backup.key
eventually sql 'CREATE OR REPLACE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY); INSERT INTO app.t VALUES (1), (41)'
if [ "$SCOPE" = all ]; then
  eventually on db1 test -e /var/lib/quorate-redis-create/done
  eventually redis SET key value
  eventually s3 files -X PUT
  eventually s3 files/object -X PUT -H content-type:text/plain --data-binary content
fi
eventually worker_is_connected
quorate backup create
eventually quorate status
# The list of ports is complete, and the tier's own do not stop a second run.
diff <(on db3 ss -Hltn | awk '{ sub(/.*:/, "", $4); print $4 }' | sort -u) <(sed -n 's/^listen .*://p' tier/hosts/db3/contents | sort)
set_up db3 --no-start
[ "$SCOPE" = all ] || exit 0

for host in "${HOSTS[@]}"; do power_off "$host"; done
mv tier/hosts.lock lost.lock
rm -r tier
install -o mysql -m 600 passwords/backup.key key
quorate restore --new-tier --repository /mnt/repository --key key --files-to tier
cmp lost.lock tier/hosts.lock
quorate init tier
cmp lost.lock tier/hosts.lock
new_hosts "${HOSTS[@]}"
set_up db1 --no-start
on db1 runuser -u mysql -- quorate restore --new-tier --repository /mnt/repository --key /run/work/key --agent-config /etc/quorate/agent.yaml
for host in "${HOSTS[@]}"; do set_up "$host"; done
eventually sql 'INSERT IGNORE INTO app.t VALUES (100)'
eventually on db1 test -e /var/lib/quorate-redis-create/done
eventually s3 ''
quorate restore --new-tier --finish
[ "$(sql 'SELECT SUM(id) FROM app.t') $(redis GET key) $(s3 files/object)" = "142 value content" ]
