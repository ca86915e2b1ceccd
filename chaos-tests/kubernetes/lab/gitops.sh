#!/bin/bash
# cert-manager's controllers, and the resource definitions of cert-manager and Argo CD, from their Go modules. Some minutes, once; needs Go.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
[ ! "$BIN/cert-manager" -nt "$here/cert-manager/main.go" ] || exit 0
cd "$here/cert-manager"
folder() { go mod download -json "$1" | sed -n 's/.*"Dir": "\(.*\)".*/\1/p'; }
mkdir -p "$OUT/definitions"
for file in "$(folder github.com/cert-manager/cert-manager)"/deploy/crds/*.yaml \
  "$(cd / && folder github.com/argoproj/argo-cd/v3@v3.1.9)"/manifests/crds/{application,appproject}-crd.yaml; do
  # Without the labels that Helm would fill in.
  grep -v "'{{ " "$file" > "$OUT/definitions/${file##*/}"
done
CGO_ENABLED=0 go build -gcflags 'all=-N -l -dwarf=false' -buildvcs=false -ldflags '-s -w' -o "$BIN/cert-manager" .
