#!/usr/bin/env bash
# Installs Triton for CPUs as ~/.cache/quorate-triton/bin/tritonserver, where `quorate lab` finds it.
# NVIDIA's Python package contains the server, the Python backend and the local response cache.
#
#   --check-python   only tests whether a suitable Python is installed
#   --old            installs Triton 2.36 (23.07) in ~/.cache/quorate-triton-old instead. It has one status for all failures
#   --onnx           also installs what the model of `make demo-platform` needs
set -euo pipefail

# The backend was built for NumPy 1, which has no wheels for Python 3.13.
SERVER=(nvidia-pytriton==0.7.0 numpy==1.26.4)
readonly CLIENT=(numpy==1.26.4 'tritonclient[http,grpc]==2.76.0')
readonly ONNX=(numpy==1.26.4 onnxruntime==1.32.0 tokenizers==1.0.1 huggingface_hub==2.9.0)
PREFIX="$HOME/.cache/quorate-triton"
PYTHONS='(3, 11), (3, 12)'
if [ "${1:-}" = --old ]; then
  SERVER=(nvidia-pytriton==0.4.0 numpy==1.26.4) PREFIX+=-old PYTHONS='(3, 11)'
fi
readonly SERVER PREFIX PYTHONS

say() { printf 'setup: %s\n' "$*"; }
die() {
  say "Triton: $*" >&2
  exit 1
}
query() { "$PREFIX/bin/python" -c "import sys, sysconfig; print($1)"; }

pip_install() {
  timeout --foreground 15m "$PREFIX/bin/python" -m pip install --quiet --disable-pip-version-check \
    --no-warn-conflicts --only-binary :all: "$@" || die "pip failed (see above)"
}

# The backend embeds Python, so it needs the shared library.
is_suitable() { # PYTHON
  "$1" -c 'import ensurepip, os, sys, sysconfig
library = "%s/libpython%s.so.1.0" % (sysconfig.get_config_var("LIBDIR"), sysconfig.get_python_version())
sys.exit(not (sys.version_info[:2] in ['"$PYTHONS"'] and os.path.exists(library)))' 2>/dev/null
}

find_python() {
  local python
  for python in python3 /usr/bin/python3 python3.12 python3.11; do
    if is_suitable "$python"; then
      echo "$python"
      return
    fi
  done
  return 1
}

create_environment() {
  local python conda
  if python=$(find_python); then
    "$python" -m venv --clear "$PREFIX"
    return
  fi
  conda=$(command -v micromamba || command -v mamba || command -v conda) ||
    die "Python 3.11 or 3.12 with venv and libpython is required. Install it, or install micromamba, and repeat the command"
  rm -rf "$PREFIX"
  timeout --foreground 10m "$conda" create --yes --quiet --prefix "$PREFIX" \
    --override-channels --channel conda-forge python=3.11 pip </dev/null >/dev/null
}

install_server() {
  local site server stub=triton_python_backend_stub
  say "installing Triton in $PREFIX"
  is_suitable "$PREFIX/bin/python" && [ -x "$PREFIX/bin/pip" ] || create_environment
  pip_install --no-deps "${SERVER[@]}"
  site=$(query 'sysconfig.get_path("purelib")')
  server="$site/pytriton/tritonserver"
  install -m 755 "$server/python_backend_stubs/$(query 'sysconfig.get_python_version()')/$stub" "$server/backends/python/$stub"
  chmod +x "$server/bin/tritonserver"
  {
    echo '#!/usr/bin/env bash'
    echo 'export AWS_EC2_METADATA_DISABLED=true ORT_DISABLE_TELEMETRY=1'
    # The backend ignores PYTHONPATH. It uses the packages of the first python3 on PATH.
    printf "export PATH=%q:\$PATH\n" "$PREFIX/bin"
    printf 'export LD_LIBRARY_PATH=%q\n' "$site/nvidia_pytriton.libs:$(query 'sysconfig.get_config_var("LIBDIR")')"
    # Triton 2.36 numbers its shared memory from 1, so two servers on one machine would use the same.
    [[ $PREFIX != *-old ]] || echo "set -- --backend-config=python,shm-region-prefix-name=triton_\$\$_ \"\$@\""
    printf 'exec %q --backend-directory=%q --cache-directory=%q "$@"\n' "$server/bin/tritonserver" "$server/backends" "$server/caches"
  } >"$PREFIX/bin/tritonserver"
  chmod +x "$PREFIX/bin/tritonserver"
}

if [ "${1:-}" = --check-python ]; then
  find_python >/dev/null
  exit
fi
# The pins are recorded last, so the next run repeats an interrupted or outdated installation.
if ! grep -qsxF "${SERVER[*]}" "$PREFIX/server.pins" || ! is_suitable "$PREFIX/bin/python"; then
  install_server
  echo "${SERVER[*]}" >"$PREFIX/server.pins"
fi
if ! grep -qsxF "${CLIENT[*]}" "$PREFIX/client.pins"; then
  say "installing tritonclient in $PREFIX"
  pip_install "${CLIENT[@]}"
  echo "${CLIENT[*]}" >"$PREFIX/client.pins"
fi
if [ "${1:-}" = --onnx ] && ! grep -qsxF "${ONNX[*]}" "$PREFIX/onnx.pins"; then
  say "installing ONNX Runtime in $PREFIX"
  pip_install "${ONNX[@]}"
  echo "${ONNX[*]}" >"$PREFIX/onnx.pins"
fi
