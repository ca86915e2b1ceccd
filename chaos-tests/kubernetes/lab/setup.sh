#!/bin/bash
# Everything the cluster needs on a bare Debian 12: packages, programs, images. Safe to repeat; warm it takes a second.
#
#   setup.sh [SUITE...]    also what these suites need
set -euo pipefail
. "$(dirname "$0")/lib.sh"
root=$here/../../..
"$root/scripts/setup.sh" --kubernetes
if ! cmp -s "$here/requirements.txt" "$OUT/python/requirements.txt"; then
  /usr/bin/python3 -m venv "$OUT/python"
  "$OUT/python/bin/pip" install --quiet --requirement "$here/requirements.txt"
  cp "$here/requirements.txt" "$OUT/python/"
fi
images=(pause mariadb python)
for suite; do
  case $suite in
    tier) images+=(triton) ;;
    engines) "$root/scripts/debian13.sh" make >/dev/null; images+=(redis seaweedfs mariadb_next) ;;
    platform | migration) "$root/scripts/setup.sh" --kubernetes-site; "$root/scripts/install-triton.sh"; images+=(redis seaweedfs triton coredns) ;;
    chores) "$root/scripts/setup.sh" --kubernetes-site; images+=(redis seaweedfs coredns) ;;
    scheduling) "$root/scripts/setup.sh" --kubernetes-site ;;
    restore | secrets) images+=(redis seaweedfs) ;;
    gitops) "$here/gitops.sh"; images+=(redis seaweedfs) ;;
  esac
done
"$OUT/python/bin/python" "$here/images.py" "$OUT" "${images[@]}"
