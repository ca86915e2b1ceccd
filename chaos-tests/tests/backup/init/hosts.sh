#!/bin/bash
# hosts.sh QUORATE WORK mariadb|all: follows docs/install.md on three hosts. init.rs starts it in new namespaces.
set -Eeuo pipefail
[ $$ = 1 ] || { echo "hosts.sh must be the first process of new PID, mount and network namespaces" >&2; exit 2; }
readonly HOSTS=(db1 db2 db3) SCOPE=$3 WAIT_S=120
PATH=/usr/bin:/usr/sbin:$PATH:$HOME/.local/bin
unset "${!QUORATE_@}"
declare -A pids

failed() {
  [ "$BASHPID" = 1 ] || return 0
  tail -n 12 /mnt/log/* | cut -c 1-400 || true
  timeout 10 quorate status || true
  echo "hosts.sh failed in line $1"
}
trap 'failed "$LINENO ${BASH_LINENO[*]}"' ERR

# Nothing below changes the real /usr/bin, /etc or /var/lib.
mount -t tmpfs tmpfs /run
mkdir /run/bin
touch /run/bin/quorate
install "$(dirname "$0")/systemctl.sh" /run/bin/systemctl
[ "$SCOPE" != all ] || install "$(command -v weed)" /run/bin/weed
mount -t overlay -o lowerdir=/run/bin:/usr/bin overlay /usr/bin
mount --bind "$1" /usr/bin/quorate
mount --bind "$2" /mnt
cd /mnt
chmod 755 .
mkdir log
install -d -o mysql repository
ip link add switch type bridge
ip address add 10.0.0.254/24 dev switch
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

boot() { # boot HOST: with empty disks
  unshare --net --uts --pid --fork --kill-child --mount-proc sleep infinity &
  local parent=$! pid=
  until pid=$(xargs <"/proc/$parent/task/$parent/children") && grep -qsx sleep "/proc/$pid/comm"; do sleep 0.05; done
  pids[$1]=$pid
  ip link add "port$pid" master switch up type veth peer name eth0 address "02:00:00:00:00:0${1#db}" netns "$pid"
  on "$1" sh -ec "
    hostname $1
    ip link set lo up; ip address add 10.0.0.${1#db}/24 dev eth0; ip link set eth0 up
    for dir in /tmp /var/lib; do mount -t tmpfs tmpfs \$dir; done
    mkdir /tmp/etc /tmp/work
    mount -t overlay -o lowerdir=/etc,upperdir=/tmp/etc,workdir=/tmp/work overlay /etc
    rm -rf /etc/quorate"
}

set_up() { on "$1" sh "/mnt/tier/hosts/$1/install.sh" "${@:2}"; }
sql() { MYSQL_PWD=$(<passwords/mariadb/app) on db3 mariadb --no-defaults -h 127.0.0.1 -P "$SQL_PORT" -u app -Ne "$1"; }
redis() { REDISCLI_AUTH=$(<passwords/redis) on db3 redis-cli -p 6579 -e "$@"; }
s3() {
  echo "user = app:$(<passwords/s3)" | on db3 curl -sS --fail-with-body --noproxy '*' --max-time 60 --config - \
    --aws-sigv4 aws:amz:us-east-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD "http://127.0.0.1:8533/$1" "${@:2}"
}
worker_is_connected() { [[ $(quorate status --json) == *'"encrypted": true'* ]]; }
refuses() { if "${@:2}" 2>log/last; then false; else grep -q "$1" log/last; fi; }

mkdir tier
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
for host in "${HOSTS[@]}"; do boot "$host"; done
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
refuses "this host has 'db1 " on db1 sh /mnt/tier/hosts/db2/install.sh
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

kill -KILL "${pids[@]}"
wait
rm -r tier
install -o mysql -m 600 passwords/backup.key key
quorate restore --new-tier --repository /mnt/repository --key key --files-to tier
quorate init tier
for host in "${HOSTS[@]}"; do boot "$host"; done
set_up db1 --no-start
on db1 runuser -u mysql -- quorate restore --new-tier --repository /mnt/repository --key /mnt/key --agent-config /etc/quorate/agent.yaml
for host in "${HOSTS[@]}"; do set_up "$host"; done
eventually sql 'INSERT IGNORE INTO app.t VALUES (100)'
eventually on db1 test -e /var/lib/quorate-redis-create/done
eventually s3 ''
quorate restore --new-tier --finish
[ "$(sql 'SELECT SUM(id) FROM app.t') $(redis GET key) $(s3 files/object)" = "142 value content" ]
