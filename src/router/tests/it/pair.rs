//! A MariaDB primary and its replica on loopback, configured as an agent would configure them.

use std::path::{Path, PathBuf};

use quorate_testkit::{Mariadb, free_port};

/// The router's account, as every server knows it.
pub(crate) const ACCOUNT: (&str, &str) = ("quorate_router", "open sesame");

const PREPARE: &str = "CREATE USER repl@'%' IDENTIFIED BY 'r'; GRANT REPLICATION SLAVE ON *.* TO repl@'%'; \
    CREATE DATABASE quorate; CREATE TABLE quorate.heartbeat (id TINYINT UNSIGNED PRIMARY KEY, \
    epoch BIGINT UNSIGNED NOT NULL, beat BIGINT UNSIGNED NOT NULL); \
    CREATE USER quorate_router@localhost IDENTIFIED BY 'open sesame'; \
    GRANT SELECT ON quorate.* TO quorate_router@localhost; CREATE TABLE quorate.t (id INT PRIMARY KEY)";

/// One `mariadbd`; killed when dropped.
pub(crate) struct Server {
    port: u16,
    process: Mariadb,
}

/// The primary and the replica.
pub(crate) struct Pair {
    pub(crate) primary: Server,
    pub(crate) replica: Server,
}

impl Pair {
    /// Installs, starts and connects both.
    pub(crate) fn start(dir: &Path) -> Self {
        let primary = Server::start(&dir.join("m1"), 1);
        let replica = Server::start(&dir.join("m2"), 2);
        primary.sql(PREPARE);
        let source = format!(
            "CHANGE MASTER TO MASTER_HOST='127.0.0.1', MASTER_PORT={}, MASTER_USER='repl', MASTER_PASSWORD='r', \
             MASTER_USE_GTID=slave_pos, MASTER_CONNECT_RETRY=1; START SLAVE",
            primary.port
        );
        replica.sql(&source);
        Self { primary, replica }
    }
}

impl Server {
    fn start(dir: &Path, id: u32) -> Self {
        let port = free_port().unwrap();
        let options = [
            "--log-bin=bin",
            "--log-slave-updates=1",
            "--sync-binlog=0",
            "--innodb-flush-log-at-trx-commit=0",
            &format!("--server-id={id}"),
            &format!("--port={port}"),
        ];
        let mut process = Mariadb::start(dir, &options).unwrap();
        process.wait_until_ready().unwrap();
        Self { port, process }
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.process.socket()
    }

    /// Runs statements as root and returns what they print.
    pub(crate) fn sql(&self, sql: &str) -> String {
        self.process.sql(sql).unwrap()
    }

    pub(crate) fn kill(&mut self) {
        self.process.kill();
    }

    pub(crate) fn restart(&mut self) {
        self.process.restart().unwrap();
        self.process.wait_until_ready().unwrap();
    }
}
