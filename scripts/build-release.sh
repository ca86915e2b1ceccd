#!/usr/bin/env bash
# Builds the `quorate` binary of a release from this repository's git history and prints its path.
#
#   scripts/build-release.sh 419b4bb8
#
# The binary is cached as releases/COMMIT/quorate in the target directory. Third-party crates of the
# same version are shared with `make test` and between releases; the project's own crates never are.
set -euo pipefail

fail() {
    echo "build-release: $*" >&2
    exit 1
}

[[ $# -eq 1 && $1 =~ ^[0-9a-f]{7,40}$ ]] || fail "expected one commit hash, for example: $0 419b4bb8"
commit=$1
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
cargo=${CARGO:-$(command -v cargo || echo "$HOME/.cargo/bin/cargo")}
release=$target/releases/$commit
work=$release/work

if [[ -x $release/quorate ]]; then
    echo "$release/quorate"
    exit
fi

if ! git -C "$root" cat-file -e "$commit^{commit}" 2>/dev/null; then
    if [[ $(git -C "$root" rev-parse --is-shallow-repository 2>/dev/null) == true ]]; then
        fail "commit $commit is not in this shallow clone. Run: git fetch --unshallow"
    fi
    fail "commit $commit is not in the git history of $root. Use a full clone of the repository."
fi

mkdir -p "$release"
exec 9>"$release/lock"
flock 9
rm -rf "$work"
mkdir -p "$work/source"
git -C "$root" archive "$commit" | tar -x -C "$work/source"
cd "$work/source"

# Cargo identifies a local crate by its path relative to the workspace and checks freshness by
# mtime, so in a shared build directory it would take one commit's artifacts for another's. Both
# the path of a workspace wrapper and the path of a vendored crate are part of the artifact hash.
printf '#!/bin/sh\nexec "$@"\n' >"$work/rustc-wrapper"
chmod +x "$work/rustc-wrapper"
if [[ -d vendor ]]; then
    mv vendor "vendor-$commit"
    sed -i -E "s#\"vendor([\"/])#\"vendor-$commit\\1#" Cargo.toml
fi

# Today's profiles replace the release's, so that third-party crates are shared.
awk '/^\[/ { keep = !/^\[profile\./ } keep' Cargo.toml >Cargo.toml.new
mv Cargo.toml.new Cargo.toml
sed -n '/^\[profile\./,$p' "$root/Cargo.toml" >>Cargo.toml

echo "build-release: building $commit; the first build takes about ten minutes on two cores" >&2
# Only intermediate artifacts go to the shared directory, so debug/quorate there is left untouched.
# The git ceiling keeps a build script from reporting the commit of the enclosing checkout.
AWS_LC_SYS_NO_JITTER_ENTROPY=1 \
    CARGO_BUILD_BUILD_DIR=$target \
    CARGO_INCREMENTAL=0 \
    CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false \
    CARGO_TARGET_DIR=$work/target \
    GIT_CEILING_DIRECTORIES=$work \
    RUSTC_WORKSPACE_WRAPPER=$work/rustc-wrapper \
    "$cargo" build --locked --workspace --bin quorate --examples >&2

cp "$work/target/debug/quorate" "$release/quorate.partial"
mv "$release/quorate.partial" "$release/quorate"
cd "$root"
rm -rf "$work"
echo "$release/quorate"
