#!/bin/sh
# Fails unless this machine can link the static program of the bundle and the image.
#
# Before 2.34, glibc loads its `files` and `dns` resolvers from shared libraries, even in a static program. The image has none.
set -eu
minimum=2.34
found=$(getconf GNU_LIBC_VERSION 2>/dev/null) || exit 0 # another C library
found=${found#glibc }
printf '%s\n' "$minimum" "$found" | sort --version-sort --check=quiet || {
  echo "glibc $found is too old for the static program: before $minimum, it could not resolve host names in a container." >&2
  echo "Build on Ubuntu 22.04, Debian 12 or later, or in a container of one. The result also runs on this machine." >&2
  exit 1
}
