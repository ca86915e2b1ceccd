"""Forces a full sync of one Redis shard, while its agents and the supervisors watch."""

from dataclasses import dataclass
from functools import partial

from harness import MIB, Run, expect

VALUE_BYTES = 1024
# Each command handles one MiB. A server that blocks for long would be failed over.
BATCH_KEYS = MIB // VALUE_BYTES
TAG = "{sizes}"
# Counts the keys of a batch that have the value that DEBUG POPULATE gives them.
COUNT_INTACT = (
    f"local intact, zeros = 0, string.rep(string.char(0), {VALUE_BYTES}) "
    f"for i = 0, {BATCH_KEYS - 1} do "
    "local start = 'value:' .. i "
    "if redis.call('GET', KEYS[1] .. ':' .. i) == start .. zeros:sub(#start + 1) then intact = intact + 1 end "
    "end return intact"
)


@dataclass(frozen=True)
class Server:
    run: Run
    address: str

    def call(self, *commands: str) -> list[str]:
        return self.run.command("redis-cli", "-u", f"redis://{self.address}", stdin="\n".join(commands)).splitlines()

    def info(self) -> dict[str, str]:
        return dict(line.split(":", 1) for line in self.call("INFO") if ":" in line)

    def follows(self, replication_id: str) -> bool:
        info = self.info()
        return info.get("master_link_status") == "up" and info["master_replid"] == replication_id

    def is_idle(self) -> bool:
        info = self.info()
        return info["aof_rewrite_in_progress"] == info["aof_rewrite_scheduled"] == "0"


def shard(run: Run, servers: list[Server]) -> tuple[Server, Server]:
    """The master and the replica of the tag's slot."""
    master = next(server for server in servers if server.call(f"EXISTS {TAG}") == ["0"])
    run.wait("a replica", lambda: "state=online" in master.info().get("slave0", ""))
    port = master.info()["tcp_port"]
    return master, next(server for server in servers if server.info().get("master_port") == port)


def measure(run: Run) -> None:
    with run.lab("--mariadb=0", "--redis=6") as lab:
        master, replica = shard(run, [Server(run, node["address"]) for node in lab["redis"]])
        # The values are mostly zeros, which would compress to nothing.
        for server in (master, replica):
            expect("CONFIG SET", server.call("CONFIG SET rdbcompression no"), ["OK"])
        for mib in run.sizes:
            # DEBUG POPULATE is not replicated, so only a full sync can bring these keys to the replica.
            filled = master.call(*(f"DEBUG POPULATE {BATCH_KEYS} {TAG}{batch} {VALUE_BYTES}" for batch in range(mib)))
            expect("DEBUG POPULATE", set(filled), {"OK"})
            syncs = int(master.info()["sync_full"])
            with run.timed("full resync"):
                master.call("DEBUG CHANGE-REPL-ID", "CLIENT KILL TYPE replica")
                run.wait("the full sync", partial(replica.follows, master.info()["master_replid"]))
            expect("full syncs", int(master.info()["sync_full"]) - syncs, 1)
            counts = replica.call("READONLY", *(f'EVAL_RO "{COUNT_INTACT}" 1 {TAG}{batch}' for batch in range(mib)))
            expect("intact keys on the replica", sum(map(int, counts[1:])), mib * BATCH_KEYS)
            run.wait("the replica's AOF rewrite", replica.is_idle)
