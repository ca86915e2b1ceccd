#!/usr/bin/env bash
# Records the compatibility fixtures of a release in src/app/tests/releases/COMMIT.
#
#   scripts/record-release.sh 419b4bb8             stored data, configs and the public surface
#   scripts/record-release.sh c5227b12 --data-only for a commit that only defines a storage format
#
# Runs the release's own binary in a lab and copies what it writes. Certificates and keys are not
# copied; the passwords and the token belong to a lab that is deleted at the end. Needs curl, jq
# and the servers that `make setup` installs. Afterwards add the release to tests/releases/main.rs.
set -euo pipefail

fail() {
    echo "record-release: $*" >&2
    exit 1
}

[[ $# -eq 1 || ($# -eq 2 && $2 == --data-only) ]] || fail "usage: $0 COMMIT [--data-only]"
commit=$1
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
binary=$("$root/scripts/build-release.sh" "$commit")
# The tests replace this prefix in the recorded configs.
lab=/tmp/quorate-fixture

mkdir "$lab" || fail "$lab exists. Stop the lab in it and remove the directory."
work=$(mktemp -d)
out=$work/out
mkdir "$out"

quorate() {
    "$binary" --lab "$lab" "$@"
}

clean_up() {
    quorate lab down >/dev/null 2>&1 || true
    rm -rf "$lab" "$work"
}
trap clean_up EXIT

# Waits until the JSON output of a command satisfies a jq filter.
await() {
    local filter=$1
    shift
    for _ in $(seq 600); do
        if jq -en "input | $filter" <<<"$(quorate --json "$@" 2>/dev/null)" >/dev/null 2>&1; then
            return
        fi
        sleep 0.3
    done
    fail "\`quorate $*\` did not reach this state within 600 polls: $filter"
}

await_healthy_epoch() {
    await ".clusters[0] | .epoch >= $1 and .phase == \"open\" and (.ack_set | length) == 2
        and all(.nodes[]; .state == \"healthy\")" status
}

cluster_field() {
    jq -ern "input | .clusters[0].$1" <<<"$(quorate --json status)"
}

supports() {
    [[ $("$binary" lab up --help) == *"$1"* ]]
}

# Pauses or resumes, and repeats the request if an election interrupts it.
set_mode() {
    local verb=$1 why=$2
    for _ in $(seq 30); do
        QUORATE_CLUSTER=lab quorate "$verb" --why "$why" || true
        if [[ $(quorate --json events --limit 5) == *"${verb}d: $why"* ]]; then
            return
        fi
        sleep 1
    done
    fail "\`quorate $verb\` failed 30 times"
}

# Saves the data directory of supervisor s1 and the release's own report of its contents.
record_raft() {
    local to=$out/$1
    mkdir "$to"
    set_mode pause "recording $1"
    # Degraded (5) is expected while paused.
    quorate --json status >"$to/status.json" || [[ $? -eq 5 ]]
    quorate --json epochs >"$to/epochs.json"
    QUORATE_CLUSTER=lab quorate --json events --limit 40 >"$to/events.json"
    # The commit index is persisted with a later write, so the reported state needs successors.
    set_mode resume "reported $1"
    set_mode pause "copying $1"
    quorate lab freeze s1
    tar -C "$lab/data/s1" --sort=name --owner=0 --group=0 --numeric-owner -cf - . | gzip -9n >"$to/data.tar.gz"
    quorate lab thaw s1
    set_mode resume "recorded $1"
}

raise_log_format() {
    sed -i 's/^upgrade_patience_s: .*/upgrade_patience_s: 1/' "$lab"/conf/s?.yaml
    for id in s1 s2 s3; do
        quorate lab restart "$id"
    done
    await 'any(.events[]; .kind == "format_raised")' events
}

# Sends a signal to every process of the lab except the supervisors.
signal_servers() {
    jq '(.mariadb, .routers, .redis, .seaweedfs[]?) | .[]? | .pid, .agent_pid | numbers' "$lab/lab.json" |
        xargs kill "-$1"
}

# Supervisors write a snapshot every 2048 log entries. Each pass commits up to 100. The other
# processes are stopped meanwhile, which makes this several times faster on two cores.
force_snapshot() {
    local api urls body='{"why": "filler"}'
    if supports --backup; then body='{"why": "filler", "cluster": "lab"}'; fi
    signal_servers STOP
    for _ in $(seq 100); do
        [[ ! -e $lab/data/s1/snapshot ]] || break
        api=$(cluster_field 'supervisors[] | select(.role == "leader") | .api') || continue
        urls=()
        for _ in $(seq 50); do
            urls+=("$api/v1/pause" "$api/v1/resume")
        done
        curl --silent --show-error --noproxy '*' --cacert "$lab/pki/ca.crt" \
            --header "Authorization: Bearer $(<"$lab/secrets/token")" --header 'Content-Type: application/json' \
            --data "$body" "${urls[@]}" >/dev/null || true
    done
    signal_servers CONT
    [[ -e $lab/data/s1/snapshot ]] || fail "s1 wrote no snapshot after 10000 requests"
    QUORATE_CLUSTER=lab quorate resume --why filler || true
    # Lets the supervisors poll the resumed servers; until then the status is stale.
    sleep 15
    await_healthy_epoch 2
}

record_policies() {
    local filer
    await 'type == "array"' storage policy
    quorate storage policy photos --copies 3 --minimum 2 --apart racks --grace 120 --rate 16
    quorate storage policy /data/logs --copies 2
    filer=$(jq -er '.seaweedfs.filers[0].address' "$lab/lab.json")
    for file in quorate/storage-policy.json seaweedfs/filer.conf; do
        curl --silent --show-error --fail --noproxy '*' --output "$out/${file#*/}" "http://$filer/etc/$file"
    done
}

record_state_files() {
    local primary
    await '.clusters[0] | .routers[0].confirmed == .epoch' status
    primary=$(cluster_field primary)
    mkdir "$out/agent" "$out/router"
    cp "$lab/data/$primary/quorate-agent.json" "$lab/data/$primary"/data/quorate-*.json "$out/agent"
    cp "$lab/data/r1/routes.json" "$out/router"
}

record_configs() {
    mkdir "$out/conf"
    cp "$lab"/conf/{s1,m1,r1}.yaml "$out/conf"
    cp "$lab"/{lab,spec}.json "$lab"/secrets/{token,tokens.json} "$out"
    if "$binary" manifests --help >/dev/null 2>&1; then
        "$binary" manifests "$work/manifests" >/dev/null
        cp "$work/manifests/quorate.yaml" "$out/conf"
        git -C "$root" archive "$commit:manifests/overlays" | gzip -9n >"$out/overlays.tar.gz"
    fi
    if "$binary" init --help >/dev/null 2>&1; then
        "$binary" init "$work/hosts" >/dev/null
        cp "$work/hosts/hosts.yaml" "$out/conf"
    fi
}

record_surface() {
    mkdir "$work/source"
    git -C "$root" archive "$commit" | tar -x -C "$work/source"
    (cd "$root" && "${CARGO:-cargo}" build --locked --workspace --bin quorate --examples)
    "${CARGO_TARGET_DIR:-$root/target}/debug/examples/surface" "$binary" "$work/source" >"$out/surface.txt"
}

engines=()
if supports --redis; then engines+=(--redis 6); fi
if supports --seaweedfs; then engines+=(--seaweedfs 3); fi
quorate lab up --dir "$lab" --detach --timeout 300 "${engines[@]}"
await_healthy_epoch 1
if [[ $# -eq 1 ]]; then record_configs; fi
if supports --seaweedfs; then record_policies; fi

# On a busy machine a switchover may be aborted. The old primary then serves the next epoch.
quorate switchover --why "planned maintenance" || [[ $? -eq 4 ]]
await_healthy_epoch 2
record_raft raft-log

# From a4689aa4 on, a new tier starts with the newest format.
if ! supports --backup && grep -q '^upgrade_patience_s:' "$lab/conf/s1.yaml"; then raise_log_format; fi
if supports --redis; then await '.redis[0].generation != null' status; fi
force_snapshot
epoch=$(cluster_field epoch)
quorate lab kill "$(cluster_field primary)"
await_healthy_epoch $((epoch + 1))
record_state_files
record_raft raft-snapshot
quorate lab down
if [[ $# -eq 1 ]]; then record_surface; fi

fixtures=$root/src/app/tests/releases/$commit
rm -rf "$fixtures"
mkdir -p "$(dirname "$fixtures")"
chmod -R u=rwX,go=rX "$out"
cp -R "$out" "$fixtures"
echo "record-release: wrote $fixtures"
