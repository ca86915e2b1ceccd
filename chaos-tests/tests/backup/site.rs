//! An ordinary primary beside an empty tier.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use quorate_chaos::lab::{Lab, binary};
use quorate_chaos::setup::set_up_test;
use quorate_chaos::wait::until;
use quorate_testkit::{Mariadb, free_port, scratch};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::harness::{RECOVERY, failed, run_client, sql, succeeded, text};

pub(crate) const CUTOVER: [&str; 3] = ["--cutover", "--old-failover-off", "--max-pause=60s"];
pub(crate) const ACCOUNT_LOCKED: &str = "4151";

pub(crate) struct Site {
    pub(crate) lab: Lab,
    pub(crate) server: Mariadb,
    pub(crate) address: String,
    pub(crate) dir: TempDir,
}

/// Killed on drop. Its standard error is the test's.
pub(crate) struct Background(pub(crate) Child);

impl Background {
    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Site {
    pub(crate) fn up() -> Self {
        Self::up_with(None, false)
    }

    /// `time_zone` is the source's `TZ`.
    pub(crate) fn up_with(time_zone: Option<&str>, has_backups: bool) -> Self {
        let site = set_up_test(|| {
            let (dir, port) = (scratch()?, free_port()?);
            let options = [
                "--log-bin=binlog",
                "--binlog-format=ROW",
                "--event-scheduler=ON",
                &format!("--port={port}"),
            ];
            let mut server = Mariadb::start_in_zone(dir.path(), &options, time_zone)?;
            let repository = dir.path().join("repository");
            let backups = ["--backup", text(&repository), "--drill-interval", "0"];
            let lab = Lab::up_with(&binary()?, if has_backups { &backups } else { &[] })?;
            server.wait_until_ready()?;
            server.sql(include_str!("adopt_live.sql"))?;
            fs::write(dir.path().join("password"), "secret\r\n")?;
            lab.wait_healthy(RECOVERY)?;
            Ok(Self {
                lab,
                server,
                address: format!("127.0.0.1:{port}"),
                dir,
            })
        });
        site.unwrap()
    }

    pub(crate) fn adopt(&self, arguments: &[&str]) -> Command {
        self.adopt_with(self.lab.binary(), arguments)
    }

    pub(crate) fn adopt_with(&self, program: &Path, arguments: &[&str]) -> Command {
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "KILL"])
            .arg(program)
            .arg("--lab")
            .arg(self.lab.dir());
        command
            .args(["adopt", "--source-user=mover", "--source-password-file=password"])
            .args(arguments);
        command.current_dir(self.dir.path()).stdin(Stdio::null());
        command
    }

    pub(crate) fn spawn(&self, arguments: &[&str]) -> Background {
        Background(self.adopt(arguments).spawn().unwrap())
    }

    #[track_caller]
    pub(crate) fn refuses(&self, arguments: &[&str], reasons: &[&str]) {
        let output = failed(&self.adopt(arguments).output().unwrap());
        for reason in reasons {
            assert!(output.contains(reason), "no `{reason}` in: {output}");
        }
    }

    /// Runs statements on the source with the account that the fence leaves unlocked.
    #[track_caller]
    pub(crate) fn source(&self, statements: &str) -> String {
        succeeded(&client(&self.address, "mover", statements))
    }

    #[track_caller]
    pub(crate) fn assert_locked(&self, user: &str) {
        let error = failed(&client(&self.router(), user, "DO 1"));
        assert!(error.contains(ACCOUNT_LOCKED), "{error}");
    }

    pub(crate) fn router(&self) -> String {
        self.lab.info().unwrap().routers[0].rw.clone()
    }

    /// Waits until the follower has applied everything that the source has now.
    pub(crate) fn sync(&self, follower: &mut Background) {
        let wanted: quorate_model::mariadb::GtidSet = self.source("SELECT @@gtid_binlog_pos").parse().unwrap();
        let applied = until("the tier catches up", || {
            assert!(follower.0.try_wait()?.is_none(), "the follower has exited");
            let started = sql(
                &self.lab,
                "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema='quorate_adopt' AND table_name='progress'",
            ) == "1";
            Ok(started
                && sql(&self.lab, "SELECT gtid FROM quorate_adopt.progress")
                    .parse::<quorate_model::mariadb::GtidSet>()?
                    .covers(&wanted))
        });
        applied.unwrap();
    }

    /// Takes a lock in the tier and holds it until the result is dropped.
    pub(crate) fn hold(&self, statement: &str) -> (mysql_async::Conn, Runtime) {
        let info = self.lab.info().unwrap();
        let (runtime, mut connection) = connect(&info.routers[0].tunnel, "admin", &info.accounts["admin"].password);
        runtime.block_on(connection.query_drop(statement)).unwrap();
        (connection, runtime)
    }

    pub(crate) fn wait_for_blocked(&self, state: &str) {
        let query = format!("SELECT COUNT(*) FROM information_schema.processlist WHERE state='{state}'");
        until(state, || Ok(sql(&self.lab, &query) == "1")).unwrap();
    }

    /// Inserts ids from `first` on until the connection fails, and returns the last acknowledged one.
    pub(crate) fn writer(&self, user: &str, first: u64) -> JoinHandle<u64> {
        Self::writer_at(&self.address, user, first)
    }

    #[expect(clippy::print_stderr, reason = "explains a failed test")]
    pub(crate) fn writer_at(address: &str, user: &str, first: u64) -> JoinHandle<u64> {
        let (runtime, mut connection) = connect(address, user, "secret");
        thread::spawn(move || {
            let mut id = first;
            while runtime
                .block_on(connection.query_drop(format!("INSERT INTO shop.ledger VALUES ({id})")))
                .inspect_err(|error| eprintln!("the writer from {first} ends: {error}"))
                .is_ok()
            {
                id += 1;
                thread::sleep(Duration::from_millis(10));
            }
            id - 1
        })
    }
}

pub(crate) fn connect(address: &str, user: &str, password: &str) -> (Runtime, mysql_async::Conn) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let url = format!("mysql://{user}:{password}@{address}?prefer_socket=false");
    let connection = runtime.block_on(mysql_async::Conn::from_url(url)).unwrap();
    (runtime, connection)
}

pub(crate) fn client(address: &str, user: &str, statements: &str) -> std::process::Output {
    run_client(address, user, "secret", statements)
}
