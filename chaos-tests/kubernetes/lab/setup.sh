#!/bin/bash
# Everything the cluster needs on a Debian 12 with the tests' GCC and Python: packages, programs, images. Safe to repeat; warm it takes a second.
#
#   setup.sh [SUITE...]    also what these suites need
set -euo pipefail
. "$(dirname "$0")/lib.sh"
root=$here/../../..
"$root/scripts/setup.sh" --kubernetes
wanted=$(cd "$root" && python3 --version && cat "$here/requirements.txt")
if [ "$wanted" != "$(cat "$OUT/python/installed.txt" 2>/dev/null)" ]; then
  (cd "$root" && python3 -m venv --clear "$OUT/python")
  "$OUT/python/bin/pip" install --quiet --requirement "$here/requirements.txt"
  echo "$wanted" >"$OUT/python/installed.txt"
fi
# The images hold Debian's Python, because Triton's backend embeds 3.11 or 3.12.
[ -x "$OUT/image-python/bin/pip" ] || /usr/bin/python3 -m venv "$OUT/image-python"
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
"$OUT/image-python/bin/python" "$here/images.py" "$OUT" "${images[@]}"
