#!/bin/bash
# accounts.sh QUORATE WORK SCENARIO MANUAL CLIENT...: follows the manual's procedures for accounts and secrets on hosts.
# MANUAL is docs/clients.md, and CLIENT is the command that runs python/run.py.
# shellcheck source=../../../hosts/machines.sh
. "$(dirname "$0")/../../../hosts/machines.sh"
# shellcheck source=../../../hosts/faults.sh
. "$(dirname "$0")/../../../hosts/faults.sh"
readonly SCENARIO=$3 CLIENT=("${@:5}") HOSTS=(db1 db2 db3 app1)
export MANUAL=$4 PYTHONDONTWRITEBYTECODE=1
export QUORATE_API=https://10.0.0.2:7003,https://10.0.0.3:7003 QUORATE_CA=tier/secrets/pki/ca.crt QUORATE_TOKEN_FILE=tier/secrets/token

client() { nsenter --target "${pids[app1]}" --net "${CLIENT[@]}" "$@"; }
step() { client "$@" && echo "$SECONDS s: $*"; }
upgrade() { quorate upgrade tier --patience 4 && echo "$SECONDS s: upgraded"; }
rotate() { quorate secrets rotate tier --patience 4 "$@" && echo "$SECONDS s: rotate $*"; }
refuses() { if "${@:2}" 2>log/last; then false; else grep "$1" log/last; fi; }
is_healthy() { quorate status >status.txt; }
has_rotation() { is_healthy && tr -s '\n ' ' ' <status.txt | grep -o "unfinished rotation of .*$1"; }
has_no_rotation() { is_healthy && ! grep -e rotation -e 'restart pending' status.txt; }
admin() { MYSQL_PWD=$(<tier/secrets/mariadb/admin) on app1 mariadb --no-defaults -h 127.0.0.1 -u admin -Ne "$1"; }
redis() { REDISCLI_AUTH=$(<tier/secrets/redis) on app1 redis-cli -e "$@"; }

install_site() { # install_site ACCOUNTS
  # `quorate init` refuses a repository below /run.
  mount -t tmpfs tmpfs /mnt
  install -d -o mysql /mnt/repository
  cat >tier/hosts.yaml <<END
hosts: {db1: 10.0.0.1, db2: 10.0.0.2, db3: 10.0.0.3, app1: 10.0.0.4}
supervisors: [db1, db2, db3]
routers: [app1]
mariadb: {hosts: [db1, db2, db3], buffer_pool_mib: 64}
redis: {hosts: [db1, db2, db3]}
seaweedfs: {hosts: [db1, db2, db3], volume_mib: 64}
backup: {host: db3, repository: /mnt/repository, schedule: {interval_s: 0}}
accounts:
$1
END
  new_hosts "${HOSTS[@]}"
  upgrade
  eventually is_healthy
}

install_two_accounts() {
  install_site '  blog: {databases: [shopx1], redis_prefix: "{blog}:", buckets: [blog]}
  shop: {databases: [shop_1], redis_prefix: "{shop}:", buckets: [shop], read_buckets: [models]}'
  eventually client rotation create
  step isolation fill
  cp -r tier/secrets old
}

# Prints whether each server accepts each of the tier's own passwords in a directory.
server_logins() { # server_logins SECRETS HOST...
  local host pair port tls=/etc/quorate/redis
  for host in "${@:2}"; do
    for pair in quorate_agent=mariadb/agent quorate_repl=mariadb/replication quorate_router=mariadb/router admin=mariadb/admin seaweedfs=seaweedfs; do
      # shellcheck disable=SC2016 # expanded on the host
      MYSQL_PWD=$(<"$1/${pair#*=}") on "$host" sh -c 'mariadb --no-defaults -u "$0" -S "$(find /var/lib/quorate-agent -type s -name "m*.sock")" \
        -Ne "SELECT \"accepted\"" 2>&1 | sed "s/^ERROR 1045.*/refused/"' "${pair%=*}"
    done
    for port in 7379 7380; do
      REDISCLI_AUTH=$(<"$1/redis") on "$host" redis-cli -p $port --tls --cacert $tls/ca.crt --cert $tls/tls.crt --key $tls/tls.key ECHO accepted 2>/dev/null |
        sed -e 's/^NOAUTH.*/refused/' -e '/^$/d'
    done
  done | sort -u
}

isolation() {
  install_two_accounts
  step isolation check
  # A declared account takes over no existing user.
  admin "CREATE USER legacy IDENTIFIED BY 'its-own-password'"
  redis ACL SETUSER queue on '>its-own-password' +ping
  cp tier/hosts.yaml two.yaml
  for account in 'legacy: {databases: [legacy]}' 'queue: {redis_prefix: "queue:"}'; do
    { cat two.yaml && echo "  $account"; } >tier/hosts.yaml
    refuses "already has a user .${account%%:*}." upgrade
  done
  MYSQL_PWD=its-own-password on app1 mariadb --no-defaults -h 127.0.0.1 -u legacy -e 'DO 1'
  [ "$(REDISCLI_AUTH=its-own-password on app1 redis-cli --user queue PING)" = PONG ]
  # A removed account is locked, and its data is there when it is declared again.
  grep -v '^  blog' two.yaml >tier/hosts.yaml
  upgrade
  step rotation revoked old blog
  cp two.yaml tier/hosts.yaml
  upgrade
  step isolation is-intact
}

rotation() {
  install_two_accounts
  echo 1 >deployed
  client rotation write >log/application 2>&1 &
  local writing=$! holding
  refuses 'no new value' rotate redis --finish
  # The first attempt is interrupted while it restarts servers.
  if timeout --foreground 20 quorate secrets rotate tier --all; then false; fi
  eventually has_rotation 'does not work everywhere'
  refuses 'no new value' rotate --all --finish
  rotate --all
  eventually has_rotation 'old value still works'
  for secrets in old tier/secrets; do
    step rotation accepted $secrets app shop blog
    [ "$(server_logins $secrets db1 db2 db3)" = accepted ]
    QUORATE_TOKEN_FILE=$secrets/token quorate events >/dev/null
  done
  echo 2 >deployed
  client rotation hold-old-sessions &
  holding=$!
  eventually test -e holding
  rotate --all --finish
  touch revoked stop-writing
  wait $holding
  wait $writing
  step rotation revoked old app shop blog
  [ "$(server_logins old db1 db2 db3) $(server_logins tier/secrets db1 db2 db3)" = 'refused accepted' ]
  QUORATE_TOKEN_FILE=old/token refuses token quorate events
  step rotation nothing-failed
  eventually has_no_rotation
  rotate --all --finish | grep 'nothing was revoked'
}

primary_host() { eventually is_healthy >/dev/null && grep -oP 'db\d(?= .* primary )' status.txt; }
is_down() { ! is_healthy && grep -E "$1 +┆ down" status.txt; }
has_new_backup() { quorate restore --new-tier --repository /mnt/repository --key key --to-time "$1" --files-to "$(mktemp -d -p .)" 2>&1 | grep 'warning.*accounts/shop'; }

recovery() {
  install_two_accounts
  local names=(mariadb/replication mariadb/app seaweedfs accounts/shop) before
  eventually quorate backup create
  sleep 2
  before=$(date -u +%FT%TZ)
  admin 'INSERT INTO app.ledger VALUES ("later")'
  # A host that only refuses ssh is not dead.
  mv pids/10.0.0.1 hidden
  refuses 'servers are running' rotate "${names[@]}" --force
  mv hidden pids/10.0.0.1
  # The backup host stays, and the primary's is lost in the middle of the rotation.
  rotate "${names[@]}"
  [ "$(primary_host)" = db1 ] || quorate switchover --to mariadb-db1 --why test
  power_off db1
  eventually client rotation accepted tier/secrets app shop
  refuses 'host db1 cannot be reached' rotate "${names[@]}" --finish
  eventually is_down db1
  rotate "${names[@]}" --finish --force
  eventually client rotation revoked old shop
  { quorate status || true; } | grep 'unfinished rotation'
  boot db1
  rotate "${names[@]}" --finish
  eventually has_no_rotation
  install -o mysql -m 600 tier/secrets/backup.key key
  eventually has_new_backup "$before"
  # Every disk is lost. The data is from before the rotation, and the operator's secrets are from after it.
  for host in "${HOSTS[@]}"; do power_off "$host"; done
  new_hosts "${HOSTS[@]}"
  set_up db1 --no-start
  on db1 runuser -u mysql -- quorate restore --new-tier --repository /mnt/repository --key /run/work/key --to-time "$before" \
    --agent-config /etc/quorate/agent.yaml
  for host in "${HOSTS[@]}"; do set_up "$host"; done
  eventually on db1 test -e /var/lib/quorate-accounts/done
  eventually quorate restore --new-tier --finish --to-time "$before"
  step isolation is-intact
  step rotation accepted tier/secrets app
  step rotation revoked old shop
  MYSQL_PWD=$(<old/mariadb/app) refuses 1045 on app1 mariadb --no-defaults -h 127.0.0.1 -u app -e 'DO 1'
}

has_worked_since() { [ "$(cat "progress-$2")" -gt "$1" ]; } # has_worked_since TIME APPLICATION

applications() {
  local names=(mlflow optuna celery dramatiq django sync) running=() name now
  install_site '  mlflow: {databases: [mlflow], buckets: [mlflow]}
  optuna: {databases: [optuna]}
  celery: {redis_prefix: "{b}:"}
  dramatiq: {redis_prefix: "{c}:"}
  django: {redis_prefix: "{a}:"}
  sync: {buckets: [sync]}'
  for name in "${names[@]}"; do
    client applications run "$name" >"log/$name" 2>&1 &
    running+=($!)
    eventually has_worked_since 0 "$name"
  done
  if grep -H -e Traceback -e NoPermission "${names[@]/#/log/}"; then false; fi
  power_off "$(primary_host)"
  now=$EPOCHSECONDS
  for name in "${names[@]}"; do eventually has_worked_since "$now" "$name"; done
  touch stop-writing stop-workers
  for name in "${running[@]}"; do wait "$name"; done
  grep -h acknowledged "${names[@]/#/log/}"
}

"$SCENARIO"
