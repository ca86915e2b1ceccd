"""Has the supervisors repair eight SeaweedFS volumes that each have one copy too many."""

import json
import math
import urllib.request
from dataclasses import dataclass
from functools import partial
from itertools import chain

import volume_files
from harness import Run, expect

VOLUMES = 8
COPIES = 2
# Each copy alone has this many objects, so they must be saved whichever copy is removed.
UNIQUE = 10
SAMPLES = 100
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclass(frozen=True)
class Server:
    name: str
    address: str

    def get(self, path: str) -> bytes:
        with HTTP.open(f"http://{self.address}/{path}", timeout=60) as response:
            return bytes(response.read())

    def mounted(self) -> set[int]:
        return {volume["Id"] for volume in json.loads(self.get("status"))["Volumes"] or []}


def have_copies(servers: list[Server], volumes: range, copies: int) -> bool:
    try:
        mounted = [server.mounted() for server in servers]
    except OSError:
        return False
    return all(sum(volume in found for found in mounted) == copies for volume in volumes)


def check(run: Run, server: Server, volume: int, shared: range, unique: range) -> None:
    indexed = volume_files.live_keys(run.lab_dir / "data" / server.name, volume)
    expect(f"missing or extra objects in volume {volume} on {server.name}", len(indexed ^ {*shared, *unique}), 0)
    for key in chain(unique, shared[:: math.ceil(len(shared) / SAMPLES)]):
        path = volume_files.file_id(volume, key)
        expect(f"{path} on {server.name}", server.get(path), volume_files.content(key))


def repair(run: Run, servers: list[Server], volumes: range, objects: int) -> None:
    shared = range(1, math.ceil(objects / VOLUMES) + 1)
    unique = range(shared.stop, shared.stop + UNIQUE * len(servers))
    run.quorate("pause", "--cluster=store")
    for position, server in enumerate(servers):
        for volume in volumes:
            keys = chain(shared, unique[position :: len(servers)])
            volume_files.write(run.lab_dir / "data" / server.name, volume, keys)
    for server in servers:
        # The lab starts it again. A planned restart would take ten seconds.
        run.quorate("lab", "kill", server.name)
    run.wait("the servers to load the volumes", partial(have_copies, servers, volumes, len(servers)))
    with run.timed("volume repair"):
        run.quorate("resume", "--cluster=store")
        run.wait("the removal of the surplus copies", partial(have_copies, servers, volumes, COPIES))
    for server in servers:
        for volume in server.mounted().intersection(volumes):
            check(run, server, volume, shared, unique)
        # The next start would mount the removed copies again.
        for volume in set(volumes) - server.mounted():
            for file in (run.lab_dir / "data" / server.name).glob(f"{volume}.*"):
                file.unlink(missing_ok=True)


def measure(run: Run) -> None:
    with run.lab("--mariadb=2", f"--seaweedfs={COPIES + 1}") as lab:
        servers = [Server(node["id"], node["address"]) for node in lab["seaweedfs"]["volumes"]]
        # The ids are far above those that the masters assign meanwhile.
        for first, objects in zip((10_000, 20_000), run.sizes, strict=True):
            repair(run, servers, range(first, first + VOLUMES), objects)
