#!/bin/bash
# Installs the offline bundle on a real three-node Kubernetes and takes machines away under load. Each suite gets a new cluster.
#
#   test.sh [SUITE...]     tier (the default), engines, gitops, adopt, restore, platform, migration, chores, secrets, scheduling: the modules of proof/
#   ONLY=cut,drain         only the scenarios with one of these in their names
#   SEED=7 ROUNDS=20       for the random faults
#   PROFILE=verify         the build; `release` unless set. `tested`: the program of `make test`, which is slow and needs no second build
#   BUNDLE=FILE            a bundle that is there, instead of building one
#   KEEP=1                 leaves the last cluster running: lab/cluster.sh k get pods -A
#   FROM=destroyed         resumes `restore` or `platform` on that cluster, at the first scenario with this in its name; new pods get the new image
set -euo pipefail
proof=$(cd "$(dirname "$0")" && pwd)
. "$proof/lab/lib.sh"
[ $# -gt 0 ] || set -- tier
if [ "$(id -u)" != 0 ] || [ ! -d /sys/fs/cgroup/freezer ] || ! unshare --net --mount --pid --fork true; then
  echo "the cluster needs root, namespaces and cgroup v1 with one mount per controller" >&2
  exit 1
fi
"$here/setup.sh" "$@"
if [ -z "${BUNDLE:-}" ]; then
  BUNDLE=$OUT/bundle.tar.gz
  # Nobody installs its Debian package, which would take minutes to pack tightly.
  (cd "$proof/../.." && DPKG_DEB_COMPRESSOR_LEVEL=0 "${CARGO:-cargo}" xtask bundle --profile "${PROFILE:-release}" --output "$BUNDLE")
fi
[ -n "${KEEP:-}${FROM:-}" ] || trap '"$here/cluster.sh" destroy' EXIT
status=0
for suite; do
  if [ -z "${FROM:-}" ]; then
    "$here/cluster.sh" destroy
    case $suite in
      platform | migration | chores) shape=site ;;
      scheduling) shape=control-plane ;;
      *) shape=default ;;
    esac
    "$here/cluster.sh" start $shape
    mkdir "$STATE/bundle"
  fi
  tar --extract --file "$BUNDLE" --directory "$STATE/bundle" --strip-components 1
  K8S_HOME=$OUT K8S_STATE=$STATE PATH="$STATE/bundle:$here:$PATH" PYTHONPATH=$proof \
    "$here/cluster.sh" as-admin "$OUT/python/bin/python" -B -u -m proof "$suite" || status=1
done
exit $status
