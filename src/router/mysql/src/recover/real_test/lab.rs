//! Two servers that take turns as primary.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_api::binlog::{Search, dump_after, forward_redacted};
use quorate_api::link::receive;
use quorate_model::Epoch;
use quorate_testkit::{Mariadb, free_port, scratch};
use tempfile::TempDir;
use tokio::net::UnixStream;
use tokio_util::task::TaskTracker;

use super::client::{Session, connect};
use crate::auth::packet::Packets;
use crate::auth::rows::query;
use crate::recover::primary::{Binlog, Primary};

/// A `mariadbd`; killed when dropped.
pub(super) struct Node {
    port: u16,
    server: Mariadb,
}

/// The server whose binlog is searched for the outcome of writes.
pub(super) struct TestPrimary {
    pub(super) socket: PathBuf,
    pub(super) replicated: u64,
    pub(super) epoch: Epoch,
}

impl Primary for TestPrimary {
    type Stream = UnixStream;

    async fn wait_until_open(&self) -> Epoch {
        self.epoch
    }

    async fn dial(&self) -> io::Result<UnixStream> {
        connect(&self.socket, false).await.map(|(stream, _)| stream)
    }

    /// Even epochs read from the server directly, as with an older agent. The verdicts must be the same.
    async fn binlog(&self) -> io::Result<Binlog<UnixStream>> {
        if self.epoch.0.is_multiple_of(2) {
            return self.dial().await.map(Binlog::FromServer);
        }
        let (router, agent) = UnixStream::pair()?;
        TaskTracker::new().spawn(answer(agent, self.dial().await?));
        Ok(Binlog::FromAgent(router))
    }

    fn replicated(&self) -> u64 {
        self.replicated
    }
}

/// Serves a search request as an agent does.
async fn answer(mut router: UnixStream, mut server: UnixStream) {
    let Ok(search) = receive::<Search>(&mut router).await else {
        return;
    };
    let (sql, command) = dump_after(search.after);
    query(&mut server, &sql).await.unwrap();
    Packets::new(&mut server, 0).write(&command).await.unwrap();
    forward_redacted(&mut server, &mut router, &search.keys, u64::MAX, || true)
        .await
        .unwrap();
}

impl Node {
    fn start(dir: &Path, id: usize) -> Self {
        let port = free_port().unwrap();
        let options = [
            "--log-bin=bin",
            "--log-slave-updates",
            "--binlog-format=ROW",
            "--gtid-strict-mode=1",
            "--sync-binlog=1",
            "--innodb-flush-log-at-trx-commit=3",
            "--sync-relay-log=1",
            "--skip-slave-start",
            "--init-rpl-role=SLAVE",
            "--rpl-semi-sync-slave-enabled=1",
            "--slave-net-timeout=4",
            "--rpl-semi-sync-master-wait-point=AFTER_SYNC",
            "--rpl-semi-sync-master-timeout=3153600000000",
            "--rpl-semi-sync-master-wait-no-slave=1",
            "--performance-schema=OFF",
            &format!("--server-id={id}"),
            &format!("--port={port}"),
        ];
        let server = Mariadb::start(dir, &options).unwrap();
        Self { port, server }
    }

    pub(super) fn socket(&self) -> PathBuf {
        self.server.socket()
    }

    async fn up(&self) {
        for _ in 0..2000 {
            if connect(&self.socket(), false).await.is_ok() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("the server does not come up: {}", self.server.log());
    }

    /// The first value of each row.
    pub(super) async fn query_column(&self, sql: &str) -> Vec<String> {
        let (mut stream, _) = connect(&self.socket(), false).await.unwrap();
        let rows = query(&mut stream, sql)
            .await
            .unwrap_or_else(|error| panic!("{sql}: {error}"));
        let text = |row: &Vec<Option<bytes::Bytes>>| {
            String::from_utf8(row[0].as_deref().unwrap_or_default().to_vec()).unwrap()
        };
        rows.iter().map(text).collect()
    }

    async fn all(&self, statements: &[&str]) {
        for sql in statements {
            self.query_column(sql).await;
        }
    }
}

/// A primary, a replica and the epoch.
pub(super) struct TestCluster {
    pub(super) primary: Node,
    pub(super) replica: Node,
    pub(super) epoch: Epoch,
    _dir: TempDir,
}

impl TestCluster {
    /// The primary has written the row of epoch 1, and the replica has acknowledged it.
    pub(super) async fn start() -> Self {
        let dir = scratch().unwrap();
        let nodes = (1..=2).map(|id| Node::start(&dir.path().join(format!("n{id}")), id));
        let mut nodes: Vec<_> = nodes.collect();
        for node in &nodes {
            node.up().await;
            let (mut stream, _) = connect(&node.socket(), false).await.unwrap();
            for sql in [
                "SET sql_log_bin = 0",
                "CREATE USER repl@'127.0.0.1' IDENTIFIED BY 'r'",
                "GRANT REPLICATION SLAVE ON *.* TO repl@'127.0.0.1'",
                "CREATE DATABASE quorate",
                "CREATE TABLE quorate.epoch (epoch BIGINT PRIMARY KEY)",
            ] {
                query(&mut stream, sql).await.unwrap();
            }
        }
        let (replica, primary) = (nodes.pop().unwrap(), nodes.pop().unwrap());
        let mut cluster = Self {
            primary,
            replica,
            epoch: Epoch(0),
            _dir: dir,
        };
        cluster.open().await;
        cluster
    }

    /// Opens the primary in the next epoch, with the replica following it.
    async fn open(&mut self) {
        self.epoch = self.epoch.next();
        let port = self.primary.port;
        self.primary
            .query_column("SET GLOBAL rpl_semi_sync_master_enabled = 1")
            .await;
        let demote = if self.epoch == Epoch(1) {
            ""
        } else {
            ", MASTER_DEMOTE_TO_SLAVE = 1"
        };
        self.replica
            .all(&[
                &format!(
                    "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {port}, MASTER_USER = 'repl', \
                     MASTER_PASSWORD = 'r', MASTER_CONNECT_RETRY = 1, MASTER_USE_GTID = slave_pos{demote}"
                ),
                "START SLAVE",
            ])
            .await;
        self.write_epoch().await;
    }

    /// Writes the epoch row.
    pub(super) async fn write_epoch(&self) {
        let mut session = Session::open(&self.primary.socket(), false).await;
        let epoch = self.epoch;
        session
            .run(&format!("SET SESSION gtid_seq_no = {}", epoch.first_seq()))
            .await
            .unwrap();
        let sql = format!("INSERT INTO quorate.epoch VALUES ({epoch})");
        session.run(&sql).await.unwrap();
    }

    /// Kills the primary; the replica applies what it has and takes over under the next epoch.
    pub(super) async fn fail_over(&mut self) {
        self.primary.server.restart().unwrap();
        self.replica.query_column("STOP SLAVE IO_THREAD").await;
        let received = self.replica.query_column("SELECT @@GLOBAL.gtid_slave_pos").await;
        let io = self.received().await.unwrap_or_else(|| received[0].clone());
        let waited = self
            .replica
            .query_column(&format!("SELECT MASTER_GTID_WAIT('{io}', 30)"))
            .await;
        assert_eq!(waited, ["0"], "{io}");
        self.replica.all(&["STOP SLAVE", "RESET SLAVE ALL"]).await;
        self.primary.up().await;
        std::mem::swap(&mut self.primary, &mut self.replica);
        self.open().await;
    }

    /// The replica's received GTID position.
    async fn received(&self) -> Option<String> {
        let (mut stream, _) = connect(&self.replica.socket(), false).await.unwrap();
        let rows = query(&mut stream, "SHOW ALL SLAVES STATUS").await.unwrap();
        let columns = rows.first()?;
        let gtid = |value: &Option<bytes::Bytes>| {
            let text = String::from_utf8(value.as_deref()?.to_vec()).ok()?;
            (text.starts_with("0-") && text.matches('-').count() == 2).then_some(text)
        };
        // `Gtid_IO_Pos` is the first column that looks like a GTID.
        columns.iter().find_map(gtid)
    }

    /// Waits until the replica has applied everything.
    pub(super) async fn wait_for_replica(&self) {
        let position = self.primary.query_column("SELECT @@GLOBAL.gtid_binlog_pos").await;
        let sql = format!("SELECT MASTER_GTID_WAIT('{}', 30)", position[0]);
        assert_eq!(self.replica.query_column(&sql).await, ["0"]);
    }
}
