"""images.py HOME NAME...   stand-ins for third parties' images, as HOME/img/NAME.tar.

No registry is needed: each is one layer of this machine's programs and the libraries that they load, under the name, user and paths of
the original. The archives are those of `docker save`.
"""
import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

HOME, HERE = Path(sys.argv[1]), Path(__file__).parent
TOOLS = "sh cat chmod chown ls mkdir rm sed grep sleep hostname true basename dirname id touch head tail env whoami expr".split()
PYTHON = "python%d.%d" % sys.version_info[:2]
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Image:
    """Files by their path in the image, each the path of its original or its content."""

    def __init__(self, tag, user, root=Path("/")):
        self.tag, self.user, self.root, self.libraries = tag, user, root, set()
        self.files = {
            "/etc/passwd": f"root:x:0:0::/:/bin/sh\nmysql:x:{user}:{user}::/:/bin/sh\n".encode(),
            "/etc/group": f"root:x:0:\nmysql:x:{user}:\n".encode(),
            "/usr/local/bin/docker-entrypoint.sh": b"#!/bin/sh\necho 'the entrypoint must not run' >&2; exit 1\n",
        }
        self.add("/bin/sh", *(f"/usr/bin/{tool}" for tool in TOOLS))

    def inside(self, *command):
        return subprocess.run(["chroot", self.root, *command], capture_output=True, text=True).stdout

    def add(self, *paths):
        """Files and folders of the root at the same place, with their libraries."""
        found = self.inside("find", "-L", *paths, "-type", "f").splitlines()
        programs = [path for path in found if path.endswith(".so") or "bin/" in path]
        libraries = set(re.findall(r"(/\S+) \(0x", self.inside("ldd", *programs)))
        self.libraries |= libraries
        found += libraries
        for path, real in zip(found, self.inside("realpath", *found).splitlines(), strict=True):
            self.files[path] = self.root / real.lstrip("/")
        return self

    def pip(self, name, *packages):
        site = HOME / "site" / name
        subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--upgrade", "--target", site, *packages], check=True)
        self.files.update({f"/opt/site/{file.relative_to(site)}": file for file in site.rglob("*") if file.is_file()})
        return self

    def write(self, archive, entrypoint):
        # An image has no ld.so.conf, through which this machine finds libraries such as those of a newer GCC.
        for library in self.libraries & self.files.keys():
            self.files.setdefault(f"/lib/x86_64-linux-gnu/{Path(library).name}", self.files[library])
        layer = io.BytesIO()
        with tarfile.open(fileobj=layer, mode="w") as tar:
            for folder in sorted({parent for path in self.files for parent in Path(path).parents[:-1]} | {Path("/tmp")}):
                entry = tarfile.TarInfo(str(folder)[1:])
                entry.type, entry.mode = tarfile.DIRTYPE, 0o1777 if entry.name == "tmp" else 0o755
                tar.addfile(entry)
            for path, source in sorted(self.files.items()):
                append(tar, path[1:], source)
        digest = hashlib.sha256(layer.getbuffer()).hexdigest()
        config = {
            "architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
            "config": {"Entrypoint": [entrypoint], "Env": [f"PATH={PATH}"], "User": str(self.user)},
        }
        manifest = [{"Config": "config.json", "RepoTags": [self.tag], "Layers": ["layer.tar"]}]
        with tarfile.open(archive.with_suffix(".part"), "w") as tar:
            append(tar, "config.json", json.dumps(config).encode())
            append(tar, "layer.tar", layer.getvalue())
            append(tar, "manifest.json", json.dumps(manifest).encode())
        archive.with_suffix(".part").rename(archive)


def append(tar, name, source):
    entry = tarfile.TarInfo(name)
    if isinstance(source, Path):
        # Python compiles anew what has another time than it remembers.
        entry.mtime, source = int(source.stat().st_mtime), source.read_bytes()
    entry.size, entry.mode = len(source), 0o755
    tar.addfile(entry, io.BytesIO(source))


def pause():
    subprocess.run(["gcc", "-std=c23", "-Os", "-static", "-s", "-o", HOME / "pause", HERE / "pause.c"], check=True)
    image = Image("localhost/pause:1", 0)
    image.files = {"/pause": HOME / "pause"}
    return image


def coredns():
    """Under the name that kubeadm uses."""
    image = Image("registry.k8s.io/coredns/coredns:v1.11.1", 0).add(program := str(HOME / "programs/bin/coredns"))
    image.files["/coredns"] = image.files.pop(program)
    return image


def database(version, root):
    programs = "mariadb mariadb-admin mariadb-install-db mariadb-upgrade mariadb-check mariadb-backup mbstream my_print_defaults resolveip"
    image = Image(f"docker.io/library/mariadb:{version}", 999, root)
    image.add("/usr/sbin/mariadbd", "/usr/lib/mysql/plugin", "/usr/share/mysql", "/usr/share/mariadb")
    image.files = {path: source for path, source in image.files.items() if "-test/" not in path}
    return image.add(*(f"/usr/bin/{program}" for program in programs.split()))


def mariadb():
    """With another C library than the one that Quorate was built with, as in the official image."""
    image, glibc = database("10.11", Path("/")), HOME / "glibc/x86_64-conda-linux-gnu/sysroot/lib64"
    for library in image.libraries:
        name, own = Path(library).name, image.files.pop(library)
        image.files[f"/lib64/{name}"] = glibc / name if (glibc / name).exists() else own
    return image


def mariadb_next():
    return database("11.8", Path.home() / ".cache/quorate/debian13")


def redis():
    return Image("docker.io/library/redis:7.2", 999).add("/usr/bin/redis-server", "/usr/bin/redis-cli")


def seaweedfs():
    image = Image("docker.io/chrislusf/seaweedfs:4.18", 1000)
    weed = shutil.which("weed", path=f"{os.environ['PATH']}:{Path.home()}/.local/bin")
    image.add(weed)
    image.files["/usr/bin/weed"] = image.files.pop(weed)
    return image


def interpreter(tag):
    image = Image(tag, 1000).add("/usr/bin/python3", f"/usr/lib/{PYTHON}")
    # What packages expect of every Linux.
    libraries = f"lib{PYTHON}.so.1.0 libgcc_s.so.1 libstdc++.so.6 libpthread.so.0 libdl.so.2 librt.so.1 libutil.so.1 libresolv.so.2".split()
    image.add(*(f"/lib/x86_64-linux-gnu/{library}" for library in libraries))
    image.files = {path: source for path, source in image.files.items() if "/config-" not in path}
    image.files["/usr/lib/python3/dist-packages/site.pth"] = b"/opt/site\n"
    return image


def python():
    clients = [line for line in (HERE / "requirements.txt").read_text().split() if not line.startswith("kubernetes")]
    return interpreter("localhost/python:pymysql").pip("python", *clients)


def triton():
    """NVIDIA's own build for CPUs, from their package. Its backend was built for NumPy 1."""
    image = interpreter("localhost/tritonserver:pymysql").pip("triton", "--no-deps", "nvidia-pytriton==0.7.0", "numpy<2", "PyMySQL==1.2.4")
    # Triton's S3 client loads OpenSSL's legacy provider at run time.
    image.add("/bin/bash", "/usr/bin/tar", "/usr/lib/x86_64-linux-gnu/ossl-modules")
    subprocess.run(["gcc", "-std=c23", "-shared", "-fPIC", "-o", HOME / "cudart.so", HERE / "cudart.c"], check=True)
    image.files["/usr/lib/libcudart.so.12"] = HOME / "cudart.so"
    server, stub = "/opt/site/pytriton/tritonserver", "triton_python_backend_stub"
    image.files[f"{server}/backends/python/{stub}"] = image.files[f"{server}/python_backend_stubs/{PYTHON[6:]}/{stub}"]
    image.files["/usr/bin/tritonserver"] = (
        "#!/bin/sh\nexport AWS_EC2_METADATA_DISABLED=true LD_LIBRARY_PATH=/opt/site/nvidia_pytriton.libs\n"
        f'exec {server}/bin/tritonserver --backend-directory={server}/backends --cache-directory={server}/caches --allow-gpu-metrics=false "$@"\n'
    ).encode()
    return image


for wanted in sys.argv[2:]:
    target = HOME / "img" / f"{wanted}.tar"
    if not target.exists() or target.stat().st_mtime < max(it.stat().st_mtime for it in (Path(__file__), HERE / "requirements.txt")):
        globals()[wanted]().write(target, f"/{wanted}" if wanted in ("pause", "coredns") else "docker-entrypoint.sh")
