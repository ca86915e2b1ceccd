"""Rebuilds a MariaDB replica, backs the cluster up, and restores it into an empty data directory."""

import getpass
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness import MIB, Run, expect

# Three rows fill an InnoDB page. Two fifths of each are random, which limits compression.
ROW_BYTES = 5000
BODY = f"RPAD(CONCAT(RANDOM_BYTES(1000), RANDOM_BYTES(1000)), {ROW_BYTES}, MD5(seq))"
BATCH_ROWS = 1000


@dataclass(frozen=True)
class Server:
    run: Run
    socket: Path
    password: str = ""

    def sql(self, statements: str) -> str:
        client = ("mariadb", "--no-defaults", f"--socket={self.socket}", "--user=admin", "--skip-column-names")
        return self.run.command(*client, stdin=statements, env={"MYSQL_PWD": self.password})

    def checksum(self) -> list[str]:
        return self.sql("SELECT COUNT(*), SUM(LENGTH(body)), SUM(CRC32(CONCAT(id, body))) FROM app.wide").split()


def fill(primary: Server, mib: int) -> list[str]:
    """Writes without the binlog, so only a rebuild can bring the rows to the replica. Returns their checksum."""
    batches = range(0, mib * MIB // ROW_BYTES + 1, BATCH_ROWS)
    statements = [
        "CREATE DATABASE IF NOT EXISTS app",
        "USE app",
        f"CREATE TABLE wide (id BIGINT PRIMARY KEY, body VARBINARY({ROW_BYTES}) NOT NULL)",
        "SET sql_log_bin = 0",
        *(f"INSERT INTO wide SELECT seq, {BODY} FROM seq_{first + 1}_to_{first + BATCH_ROWS}" for first in batches),
    ]
    primary.sql(";\n".join(statements))
    checksum, rows = primary.checksum(), len(batches) * BATCH_ROWS
    expect("rows and bytes on the primary", checksum[:2], [str(rows), str(rows * ROW_BYTES)])
    return checksum


@contextmanager
def standalone(run: Run, datadir: Path) -> Iterator[Server]:
    """Serves a data directory without Quorate."""
    socket = run.folder / "restored.sock"
    line = ["mariadbd", "--no-defaults", "--skip-networking", "--skip-grant-tables", f"--user={getpass.getuser()}"]
    socket.unlink(missing_ok=True)
    with subprocess.Popen([*line, f"--datadir={datadir}", f"--socket={socket}"], stderr=subprocess.DEVNULL) as process:
        try:
            run.wait("the restored server", lambda: socket.exists() or process.poll() is not None)
            expect("the restored server's exit code", process.poll(), None)
            yield Server(run, socket)
        finally:
            process.kill()


def measure(run: Run) -> None:
    repository = run.folder / "repository"
    for mib in run.sizes:
        with run.lab("--mariadb=2", "--backup", repository, "--backup-interval=0") as lab:
            password = lab["accounts"]["admin"]["password"]
            servers = {node["id"]: Server(run, Path(node["socket"]), password) for node in lab["mariadb"]}
            primary, replica = sorted(servers, key=lambda node: servers[node].sql("SELECT @@read_only"))
            checksum = fill(servers[primary], mib)
            with run.timed("rebuild"):
                run.quorate("rebuild", replica, "--unprotected", "--why=benchmark")
            expect("the rebuilt replica's checksum", servers[replica].checksum(), checksum)
            with run.timed("backup"):
                run.quorate("backup", "create")
        shutil.rmtree(run.lab_dir / "data")
        node = lab["mariadb"][0]
        config = run.lab_dir / "conf" / f"{node['id']}.yaml"
        with run.timed("restore"):
            run.quorate("restore", "--new-tier", "--repository", repository, "--agent-config", config)
        shutil.rmtree(repository)
        with standalone(run, Path(node["datadir"])) as restored:
            expect("the restored checksum", restored.checksum(), checksum)
        shutil.rmtree(run.lab_dir)
