//! `adopt --from` and `--cutover` against an ordinary primary.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use quorate_chaos::lab::{Lab, binary, release};
use quorate_chaos::nemesis;
use quorate_chaos::setup::set_up_test;
use quorate_chaos::wait::until;
use quorate_testkit::{Mariadb, free_port, scratch};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::harness::{RECOVERY, failed, sql, succeeded};

const CUTOVER: [&str; 3] = ["--cutover", "--old-failover-off", "--max-pause=60s"];
const ACCOUNT_LOCKED: &str = "4151";
const TABLE_LOCK: &str = "Waiting for table metadata lock";
const READ_ONLY: &str = "SELECT @@read_only, @@tx_read_only, @@event_scheduler";
const SOURCE_STATE: &str = "SELECT @@read_only, @@tx_read_only, @@event_scheduler, @@gtid_binlog_pos, GROUP_CONCAT(User ORDER BY User) \
    FROM mysql.global_priv WHERE JSON_CONTAINS(Priv, 'true', '$.account_locked')";
const CONTENT: &str = "CHECKSUM TABLE shop.ledger, shop.audit, shop.legacy; SELECT * FROM shop.numbers; CALL shop.total(); \
    SELECT id, f * 1e0, d, n, HEX(bits), e, s, HEX(latin), HEX(sjis), HEX(wide), MD5(b), HEX(j), HEX(p), u, ip, t, day, y, hidden, twice \
    FROM shop.types; SELECT event_name, definer, status FROM information_schema.events ORDER BY 1";
const HOLD_BEFORE_FENCE: &str = "CREATE TRIGGER quorate_adopt.hold BEFORE INSERT ON quorate_adopt.state FOR EACH ROW \
    DO IF(NEW.document LIKE '%fencing%', GET_LOCK('hold', 60) + RELEASE_LOCK('hold'), 0)";
const CHANGES: &str = "USE shop; SET gtid_domain_id=7; \
    UPDATE types SET f=f*3, b=REPEAT('x', 2000000) WHERE id=1; INSERT INTO legacy VALUES (NEXTVAL(numbers)); \
    BEGIN; INSERT INTO audit VALUES (-1); CREATE TEMPORARY TABLE t (n INT); ROLLBACK; \
    BEGIN; INSERT INTO audit VALUES (-2); SAVEPOINT s; INSERT INTO audit VALUES (-3); INSERT INTO legacy VALUES (5); ROLLBACK TO s; COMMIT; \
    CREATE DATABASE later; CREATE TABLE later.t SELECT seq FROM seq_1_to_50000; FLUSH BINARY LOGS; \
    SET sql_mode=ANSI_QUOTES; ALTER TABLE later.t ADD \"at\" DATETIME(6) DEFAULT NOW(6); \
    CREATE USER late IDENTIFIED BY 'secret'; GRANT SELECT ON shop.* TO late; \
    CREATE DEFINER=late VIEW v3 AS SELECT id FROM ledger; CREATE VIEW v4 AS SELECT id FROM v3; \
    CREATE EVENT paused ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1";

struct Site {
    lab: Lab,
    server: Mariadb,
    address: String,
    dir: TempDir,
}

/// Killed on drop. Its standard error is the test's.
struct Background(Child);

impl Background {
    fn signal(&self, signal: Signal) {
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
    fn up() -> Self {
        let site = set_up_test(|| {
            let (dir, port) = (scratch()?, free_port()?);
            let options = [
                "--log-bin=binlog",
                "--binlog-format=ROW",
                "--event-scheduler=ON",
                &format!("--port={port}"),
            ];
            let mut server = Mariadb::start(dir.path(), &options)?;
            let lab = Lab::up(&binary()?)?;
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

    fn adopt(&self, arguments: &[&str]) -> Command {
        self.adopt_with(self.lab.binary(), arguments)
    }

    fn adopt_with(&self, program: &Path, arguments: &[&str]) -> Command {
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

    fn spawn(&self, arguments: &[&str]) -> Background {
        Background(self.adopt(arguments).spawn().unwrap())
    }

    #[track_caller]
    fn refuses(&self, arguments: &[&str], reasons: &[&str]) {
        let output = failed(&self.adopt(arguments).output().unwrap());
        for reason in reasons {
            assert!(output.contains(reason), "no `{reason}` in: {output}");
        }
    }

    /// Runs statements on the source with the account that the fence leaves unlocked.
    #[track_caller]
    fn source(&self, statements: &str) -> String {
        succeeded(&client(&self.address, "mover", statements))
    }

    #[track_caller]
    fn assert_locked(&self, user: &str) {
        let error = failed(&client(&self.router(), user, "DO 1"));
        assert!(error.contains(ACCOUNT_LOCKED), "{error}");
    }

    fn router(&self) -> String {
        self.lab.info().unwrap().routers[0].rw.clone()
    }

    /// Waits until the follower has applied everything that the source has now.
    fn sync(&self, follower: &mut Background) {
        let wanted: quorate_model::mariadb::GtidSet = self.source("SELECT @@gtid_binlog_pos").parse().unwrap();
        let applied = until("the tier catches up", || {
            assert!(follower.0.try_wait()?.is_none(), "the follower has exited");
            let started = sql(
                &self.lab,
                "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema='quorate_adopt'",
            ) == "2";
            Ok(started
                && sql(&self.lab, "SELECT gtid FROM quorate_adopt.progress")
                    .parse::<quorate_model::mariadb::GtidSet>()?
                    .covers(&wanted))
        });
        applied.unwrap();
    }

    /// Takes a lock in the tier and holds it until the result is dropped.
    fn hold(&self, statement: &str) -> (mysql_async::Conn, Runtime) {
        let info = self.lab.info().unwrap();
        let (runtime, mut connection) = connect(&info.routers[0].tunnel, "admin", &info.accounts["admin"].password);
        runtime.block_on(connection.query_drop(statement)).unwrap();
        (connection, runtime)
    }

    fn wait_for_blocked(&self, state: &str) {
        let query = format!("SELECT COUNT(*) FROM information_schema.processlist WHERE state='{state}'");
        until(state, || Ok(sql(&self.lab, &query) == "1")).unwrap();
    }

    /// Inserts ids from `first` on until the connection fails, and returns the last acknowledged one.
    fn writer(&self, user: &str, first: u64) -> JoinHandle<u64> {
        let (runtime, mut connection) = connect(&self.address, user, "secret");
        thread::spawn(move || {
            let mut id = first;
            while runtime
                .block_on(connection.query_drop(format!("INSERT INTO shop.ledger VALUES ({id})")))
                .is_ok()
            {
                id += 1;
                thread::sleep(Duration::from_millis(10));
            }
            id - 1
        })
    }
}

fn connect(address: &str, user: &str, password: &str) -> (Runtime, mysql_async::Conn) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let url = format!("mysql://{user}:{password}@{address}?prefer_socket=false");
    let connection = runtime.block_on(mysql_async::Conn::from_url(url)).unwrap();
    (runtime, connection)
}

fn client(address: &str, user: &str, statements: &str) -> std::process::Output {
    let (host, port) = address.rsplit_once(':').unwrap();
    let mut command = Command::new("mariadb");
    command.args([
        "--no-defaults",
        "--skip-ssl",
        "-NB",
        "-h",
        host,
        "-P",
        port,
        "-u",
        user,
        "-e",
        statements,
    ]);
    command.env("MYSQL_PWD", "secret").output().unwrap()
}

/// Scenario: a primary is adopted while an application and a privileged account write to it. The schema changes, the
/// migration is killed and the tier fails over. After the cutover the tier has every acknowledged write exactly once,
/// and no account can write to the source.
#[test]
fn a_primary_is_adopted_under_load() {
    let site = Site::up();
    let writers = [("app", 1), ("boss", 1_000_001)].map(|(user, first)| (first, site.writer(user, first)));
    let mut follower = site.spawn(&["--from", &site.address]);
    site.sync(&mut follower);
    site.server.sql(CHANGES).unwrap();
    site.sync(&mut follower);
    for user in ["app", "late"] {
        site.assert_locked(user);
    }
    drop(follower);
    let mut follower = site.spawn(&[]);
    site.sync(&mut follower);
    let before = site.lab.wait_healthy(RECOVERY).unwrap();
    nemesis::kill_server(&site.lab, before.primary.as_ref().unwrap()).unwrap();
    site.lab
        .wait("a failover", RECOVERY, |status| {
            status.epoch > before.epoch && status.is_whole()
        })
        .unwrap();
    site.sync(&mut follower);

    assert!(writers.iter().all(|(_, writer)| !writer.is_finished()));
    assert!(site.adopt(&CUTOVER).status().unwrap().success());
    assert!(follower.0.wait().unwrap().success());
    for (first, writer) in writers {
        let last = writer.join().unwrap();
        assert!(last > first);
        let count = sql(
            &site.lab,
            &format!("SELECT COUNT(*) FROM shop.audit WHERE id BETWEEN {first} AND {last}"),
        );
        assert_eq!(count, (last - first + 1).to_string());
    }
    let content = format!("{CONTENT}; CHECKSUM TABLE later.t; SELECT COUNT(*) FROM shop.v4");
    assert_eq!(sql(&site.lab, &content), site.source(&content));
    site.lab.must(&["switchover"]).unwrap();
    site.lab.wait_healthy(RECOVERY).unwrap();
    until("a former replica has the same content", || {
        Ok(sql(&site.lab, &content) == site.source(&content))
    })
    .unwrap();

    let write = "INSERT INTO shop.ledger VALUES (0)";
    for (user, code) in [("app", ACCOUNT_LOCKED), ("boss", ACCOUNT_LOCKED), ("mover", "1792")] {
        assert!(failed(&client(&site.address, user, write)).contains(code), "{user}");
    }
    succeeded(&client(&site.router(), "app", write));
    site.assert_locked("retired");
    let grants = sql(&site.lab, "SHOW GRANTS FOR boss; SHOW GRANTS FOR root@localhost");
    assert!(
        !grants.contains("READ_ONLY") && !grants.contains("ALL PRIVILEGES"),
        "{grants}"
    );
    site.lab.must_say(&["events"], "final GTID", RECOVERY).unwrap();
    site.refuses(&["--restart"], &["the tier has opened"]);
}

/// Scenario: a migration from a MaxScale site meets unsuitable settings, differing data and a statement-format write.
/// Each is refused with its reason and leaves the source writable. A new copy from a supplied backup then succeeds.
#[test]
fn obstacles_and_differences_leave_the_source_writable() {
    let site = Site::up();
    let server = site.address.replace(':', "\nport=");
    let maxscale =
        format!("[db]\ntype=server\naddress={server}\n[m]\ntype=monitor\nmodule=mariadbmon\nauto_failover=1");
    fs::write(site.dir.path().join("maxscale.cnf"), maxscale).unwrap();
    site.source("SET GLOBAL binlog_format=MIXED; CREATE TABLE shop.history (n INT) WITH SYSTEM VERSIONING");
    sql(&site.lab, "CREATE DATABASE shop; CREATE TABLE shop.precious (n INT)");
    let reasons = [
        "binlog_format=MIXED",
        "shop.history",
        "precious",
        "--old-failover-off",
        "auto_failover enabled",
        "not a readable, prepared",
    ];
    site.refuses(
        &["--maxscale=maxscale.cnf", "--backup=.", "--cutover", "--dry-run"],
        &reasons,
    );
    site.refuses(&["--from", &site.address, "--to", &site.router()], &["tunnel listener"]);
    site.source("SET GLOBAL binlog_format=ROW; DROP TABLE shop.history");
    sql(&site.lab, "DROP TABLE shop.precious");

    let before = site.source(SOURCE_STATE);
    let mut follower = site.spawn(&["--maxscale=maxscale.cnf"]);
    site.sync(&mut follower);
    let shared = connect(&site.address, "mover", "secret");
    site.refuses(&CUTOVER, &["use the migration's account"]);
    drop(shared);
    sql(&site.lab, "INSERT INTO shop.audit VALUES (1)");
    site.refuses(&CUTOVER, &["checksum of `shop`.`audit`"]);
    // A non-transactional table is compared behind the fence.
    sql(&site.lab, "DELETE FROM shop.audit; UPDATE shop.legacy SET n=2");
    site.refuses(&CUTOVER, &["checksum of `shop`.`legacy`", "the source is unfenced"]);
    assert_eq!(site.source(SOURCE_STATE), before);
    site.assert_locked("app");
    drop(follower);
    site.source("SET binlog_format=STATEMENT; INSERT INTO shop.audit VALUES (2)");
    site.refuses(&CUTOVER, &["statement format", "--restart"]);

    for action in ["--backup", "--prepare"] {
        let mut command = Command::new("mariadb-backup");
        command.args(["--no-defaults", action, "--user=root", "--target-dir=backup"]);
        command.arg(format!("--socket={}", site.server.socket().display()));
        succeeded(&command.current_dir(site.dir.path()).output().unwrap());
    }
    succeeded(&client(&site.address, "app", "INSERT INTO shop.ledger VALUES (1)"));
    succeeded(
        &site
            .adopt(&CUTOVER)
            .args(["--restart", "--backup=backup"])
            .output()
            .unwrap(),
    );
    assert_eq!(sql(&site.lab, CONTENT), site.source(CONTENT));
}

/// Scenario: a migration is killed between a RENAME and the record of it, and a cutover is terminated or killed while the
/// source is fenced. The RENAME is applied once, and the source is unfenced.
#[test]
fn interrupted_ddl_and_cutovers_are_recovered() {
    let site = Site::up();
    site.source("USE shop; CREATE TABLE a SELECT 1 n; CREATE TABLE b SELECT 2 n");
    let mut follower = site.spawn(&["--from", &site.address]);
    site.sync(&mut follower);
    let table = site.hold("LOCK TABLE shop.a READ");
    site.source("USE shop; RENAME TABLE a TO c, b TO a, c TO b");
    site.wait_for_blocked(TABLE_LOCK);
    follower.signal(Signal::STOP);
    drop(table);
    until("the RENAME completes", || {
        Ok(sql(&site.lab, "SELECT n FROM shop.a") == "2")
    })
    .unwrap();
    drop(follower);
    site.sync(&mut site.spawn(&[]));
    assert_eq!(sql(&site.lab, "SELECT n FROM shop.a"), "2");

    // The trigger holds each cutover just before its fence, so that a last write can be made to block behind it.
    let before = site.source(READ_ONLY);
    sql(&site.lab, HOLD_BEFORE_FENCE);
    for signal in [Signal::TERM, Signal::KILL] {
        let gate = site.hold("DO GET_LOCK('hold', 60)");
        let table = site.hold("LOCK TABLE shop.a READ");
        let mut cutover = site.spawn(&CUTOVER);
        site.wait_for_blocked("User lock");
        site.source("INSERT INTO shop.a VALUES (3)");
        drop(gate);
        site.wait_for_blocked(TABLE_LOCK);
        cutover.signal(signal);
        assert!(!cutover.0.wait().unwrap().success());
        assert_eq!(site.source(READ_ONLY) == before, signal == Signal::TERM);
        drop(table);
        site.sync(&mut site.spawn(&[]));
        assert_eq!(site.source(READ_ONLY), before);
        succeeded(&client(&site.address, "app", "DO 1"));
    }
    succeeded(&site.adopt(&CUTOVER).output().unwrap());
    assert_eq!(sql(&site.lab, "SELECT SUM(n) FROM shop.a"), "8");
}

/// Scenario: a sequence advances without a binlog event between the checksums and the fence. The tier would hand out its values
/// again, so the cutover is refused and the source stays writable.
#[test]
fn a_sequence_that_advances_unlogged_stops_the_cutover() {
    let site = Site::up();
    site.sync(&mut site.spawn(&["--from", &site.address]));
    sql(&site.lab, HOLD_BEFORE_FENCE);
    let gate = site.hold("DO GET_LOCK('hold', 60)");
    let mut command = site.adopt(&CUTOVER);
    let cutover = thread::spawn(move || command.output().unwrap());
    site.wait_for_blocked("User lock");
    site.server
        .sql("SET sql_log_bin=0; DO SETVAL(shop.numbers, 100000)")
        .unwrap();
    drop(gate);
    let output = failed(&cutover.join().unwrap());
    assert!(output.contains("checksum of `shop`.`numbers`"), "{output}");
    succeeded(&client(&site.address, "app", "INSERT INTO shop.ledger VALUES (1)"));
}

/// Scenario: a release begins an adoption, and this build resumes it and cuts over.
#[test]
#[ignore = "needs the binary of a release in QUORATE_RELEASE: `make test-upgrade` builds it and runs this"]
fn the_adoption_of_a_release_is_resumed() {
    let site = Site::up();
    let writer = site.writer("app", 1);
    let mut begun = site.adopt_with(&release().unwrap(), &["--from", &site.address]);
    site.sync(&mut Background(begun.spawn().unwrap()));
    let mut follower = site.spawn(&[]);
    site.sync(&mut follower);
    assert!(site.adopt(&CUTOVER).status().unwrap().success());
    let last = writer.join().unwrap();
    let count = format!("SELECT COUNT(*) FROM shop.ledger WHERE id BETWEEN 1 AND {last}");
    assert_eq!(sql(&site.lab, &count), last.to_string());
}
