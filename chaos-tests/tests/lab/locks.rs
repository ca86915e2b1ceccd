//! A lock held by a session must not be mistaken for a stalled disk.

use std::time::Duration;

use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_api::clock::Clock;
use quorate_chaos::lab::{ClusterStatus, Info};
use quorate_chaos::nemesis;
use quorate_chaos::wire::{Session, command};

use super::acks::session;
use super::{Alone, RECOVERY};

/// Longer than a disk may stall, and than a commit may be stuck.
const HELD: Duration = Duration::from_secs(4);

/// Takes the lock with `how`, holds it, and gives it back with the connection. Writes go on under the same primary afterwards.
fn held(alone: &Alone, how: &[&str]) {
    let lab = &alone.lab;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let info = lab.info().unwrap();
    let node = info.node(before.primary.as_ref().unwrap()).unwrap();
    let mut holder = session(&info, &node.direct);
    for sql in how {
        holder.run(sql).unwrap();
    }
    let since = Clock.now();
    let report = lab
        .await_output(
            &["status", "--verbose"],
            &format!("connection {} ", holder.id),
            RECOVERY,
        )
        .unwrap();
    assert!(report.contains("writes wait for a lock"), "{report}");
    std::thread::sleep(HELD.saturating_sub(Clock.now().since(since)));
    drop(holder);
    session(&info, &node.direct)
        .run("REPLACE INTO locks.t VALUES (1)")
        .unwrap();
    let after = lab.status().unwrap();
    assert_eq!(
        (after.epoch, after.primary),
        (before.epoch, before.primary),
        "after {how:?}"
    );
}

fn prepared() -> Alone {
    let alone = Alone::up(&[]);
    let info = alone.lab.info().unwrap();
    let mut admin = session(&info, &info.node(&alone.primary()).unwrap().direct);
    for sql in [
        "CREATE DATABASE locks",
        "CREATE TABLE locks.t (id INT PRIMARY KEY)",
        "INSERT INTO locks.t VALUES (1)",
    ] {
        admin.run(sql).unwrap();
    }
    alone
}

/// Scenario: A backup tool, or an operator, holds a lock that no commit gets past.
#[test]
fn a_lock_that_blocks_commits_is_named_and_causes_no_failover() {
    let alone = prepared();
    held(&alone, &["FLUSH TABLES WITH READ LOCK"]);
    held(&alone, &["BACKUP STAGE START", "BACKUP STAGE BLOCK_COMMIT"]);
    held(&alone, &["LOCK TABLES quorate.heartbeat WRITE, quorate.probe WRITE"]);
}

/// Scenario: A session locks Quorate's own tables while applications write.
#[test]
fn a_lock_on_quorates_own_tables_is_not_taken_for_an_outage() {
    let alone = prepared();
    let before = alone.lab.wait_healthy(RECOVERY).unwrap();
    let info = alone.lab.info().unwrap();
    let direct = &info.node(&alone.primary()).unwrap().direct;
    let (mut holder, mut writer) = (session(&info, direct), session(&info, direct));
    holder
        .run("LOCK TABLES quorate.heartbeat WRITE, quorate.epoch WRITE, quorate.probe WRITE")
        .unwrap();
    let since = Clock.now();
    // Long enough for replicas that are in order to count as cut off.
    while Clock.now().since(since) < HELD * 3 {
        writer.run("UPDATE locks.t SET id = id + 1").unwrap();
        std::thread::sleep(Duration::from_millis(20));
    }
    let after = alone.lab.status().unwrap();
    assert!(after.alarms.is_empty(), "{:?}", after.alarms);
    assert_eq!((after.epoch, after.primary), (before.epoch, before.primary));
}

/// Scenario: A backup tool waits for its lock behind a long statement, and every write waits behind the backup tool.
#[test]
fn a_lock_wait_behind_a_long_statement_causes_no_failover() {
    let alone = prepared();
    let before = alone.lab.status().unwrap();
    let info = alone.lab.info().unwrap();
    let direct = &info.node(&alone.primary()).unwrap().direct;
    let query_server = |session: &mut Session, sql: &str| session.send(command::QUERY, sql.as_bytes()).unwrap();
    let (mut long, mut backup) = (session(&info, direct), session(&info, direct));
    query_server(&mut long, "UPDATE locks.t SET id = 2 WHERE SLEEP(5) = 0");
    std::thread::sleep(Duration::from_millis(300));
    query_server(&mut backup, "FLUSH TABLES WITH READ LOCK");
    let named = format!("behind a statement of connection {} ", long.id);
    alone
        .lab
        .await_output(&["status", "--verbose"], &named, RECOVERY)
        .unwrap();
    long.reply().unwrap();
    backup.reply().unwrap();
    drop(backup);
    session(&info, direct).run("REPLACE INTO locks.t VALUES (1)").unwrap();
    let after = alone.lab.status().unwrap();
    assert_eq!((after.epoch, after.primary), (before.epoch, before.primary));
}

/// Scenario: An operator, or a backup tool, has locked both replicas, and then the primary's machine hangs.
#[test]
fn locks_on_the_replicas_do_not_keep_them_from_leading() {
    // Until the replicas have something that they cannot apply.
    let wait = |_: &Alone| std::thread::sleep(Duration::from_secs(2));
    leads_in_spite_of("FLUSH TABLES WITH READ LOCK; SELECT SLEEP(600)", wait);
}

/// Scenario: On both replicas a report reads a table that is altered then, and the primary's machine hangs.
#[test]
fn reports_on_the_replicas_do_not_keep_them_from_leading() {
    let alter = |alone: &Alone| {
        let info = alone.lab.info().unwrap();
        for replica in alone.lab.status().unwrap().ack_set {
            let taken = |_: &ClusterStatus| is_locked(&info, &replica, "locks");
            alone.lab.wait("the report's lock", RECOVERY, taken).unwrap();
        }
        let mut admin = session(&info, &info.node(&alone.primary()).unwrap().direct);
        admin.run("ALTER TABLE locks.t ADD COLUMN extra INT").unwrap();
    };
    leads_in_spite_of("BEGIN; SELECT * FROM locks.t; SELECT SLEEP(600)", alter);
}

/// Regression: the failover waited for as long as these sessions lived, and the advice was to wait.
///
/// Scenario: On both replicas an open transaction has locked rows that are then changed, and the primary's machine
/// hangs.
#[test]
fn row_locks_on_the_replicas_are_named_and_do_not_keep_them_from_leading() {
    let change = |alone: &Alone| {
        let info = alone.lab.info().unwrap();
        let sleeps = "SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'";
        for replica in alone.lab.status().unwrap().ack_set {
            let taken = |_: &ClusterStatus| !query_server(&info, &replica, sleeps).is_empty();
            alone.lab.wait("the lock", RECOVERY, taken).unwrap();
        }
        let mut admin = session(&info, &info.node(&alone.primary()).unwrap().direct);
        admin.run("INSERT INTO locks.t VALUES (2)").unwrap();
        let printed = alone
            .lab
            .await_output(&["doctor"], "has locked rows of locks.t", RECOVERY);
        assert!(printed.unwrap().contains("KILL"));
    };
    leads_in_spite_of(
        "BEGIN; SELECT * FROM locks.t LOCK IN SHARE MODE; SELECT SLEEP(600)",
        change,
    );
}

/// Neither transaction has an id, so the older one must not be mistaken for the lock's holder.
///
/// Scenario: On both replicas two open transactions have locked rows of a table, one of them in the applier's way; then the primary's machine hangs.
#[test]
fn a_bystander_with_row_locks_is_not_blamed_and_is_spared_where_another_can_lead() {
    let alone = prepared();
    let (lab, old) = (&alone.lab, alone.primary());
    let info = lab.info().unwrap();
    let mut admin = session(&info, &info.node(&old).unwrap().direct);
    admin.run("INSERT INTO locks.t VALUES (2)").unwrap();
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let [unsure, sure] = before.ack_set.as_slice() else {
        panic!("{:?}", before.ack_set);
    };
    let lock = |replica: &str, id: u32| {
        let has_row =
            |_: &ClusterStatus| !query_server(&info, replica, "SELECT 1 FROM locks.t WHERE id = 2").is_empty();
        lab.wait("the row", RECOVERY, has_row).unwrap();
        let first = format!("BEGIN; SELECT * FROM locks.t WHERE id = {id} LOCK IN SHARE MODE");
        Sleeper::after(&alone, replica, &first, 600 + id)
    };
    let (bystander, holder, known) = (lock(unsure, 1), lock(unsure, 2), lock(sure, 2));
    admin.run("DELETE FROM locks.t WHERE id = 2").unwrap();
    let printed = lab
        .await_output(&["doctor"], "one of the connections", RECOVERY)
        .unwrap();
    for suspect in [&bystander, &holder] {
        assert!(printed.contains(&format!(" {} (", suspect.id)), "{printed}");
    }
    let named = format!("connection {} (", known.id);
    lab.await_output(&["doctor"], &named, RECOVERY).unwrap();
    assert_eq!(&fail_over(&alone, &before), sure);
    assert!(bystander.lives(&info) && holder.lives(&info));
}

/// Scenario: On both replicas several open transactions have locked rows that are changed then, and the primary's machine hangs.
#[test]
fn row_locks_of_several_sessions_on_each_replica_do_not_keep_them_from_leading() {
    let alone = prepared();
    let before = alone.lab.wait_healthy(RECOVERY).unwrap();
    let info = alone.lab.info().unwrap();
    let first = "BEGIN; SELECT * FROM locks.t LOCK IN SHARE MODE";
    let both = |replica: &String| [600, 601].map(|seconds| Sleeper::after(&alone, replica, first, seconds));
    let _holders: Vec<_> = before.ack_set.iter().map(both).collect();
    let mut admin = session(&info, &info.node(&alone.primary()).unwrap().direct);
    admin.run("INSERT INTO locks.t VALUES (2)").unwrap();
    let named = alone.lab.await_output(&["doctor"], "one of the connections", RECOVERY);
    named.unwrap();
    assert!(before.ack_set.contains(&fail_over(&alone, &before)));
}

/// Regression: the session that was named and killed was the oldest transaction on a table whose name occurred in the
/// statement; the lock stayed.
///
/// Scenario: On both replicas one session has locked a table, others have older transactions, and the primary's machine
/// hangs.
#[test]
fn only_the_session_in_the_way_is_named_and_ended() {
    let alone = prepared();
    let lab = &alone.lab;
    let info = lab.info().unwrap();
    let old = alone.primary();
    let mut admin = session(&info, &info.node(&old).unwrap().direct);
    admin.run("CREATE TABLE locks.o (id INT PRIMARY KEY)").unwrap();
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let mut sessions = Vec::new();
    for replica in &before.ack_set {
        let made = |_: &ClusterStatus| !query_server(&info, replica, "SHOW TABLES FROM locks LIKE 'o'").is_empty();
        lab.wait("the table", RECOVERY, made).unwrap();
        let statements = [
            (600, "BEGIN; SELECT * FROM locks.o"),
            (601, "BEGIN; SELECT * FROM locks.t"),
            (602, "LOCK TABLES locks.t READ"),
        ];
        sessions.push(statements.map(|(seconds, first)| Sleeper::after(&alone, replica, first, seconds)));
    }
    admin.run("INSERT INTO locks.t VALUES (2)").unwrap();
    for [_, _, holder] in &sessions {
        let named = format!("connection {} (", holder.id);
        lab.await_output(&["doctor"], &named, RECOVERY).unwrap();
    }
    let primary = fail_over(&alone, &before);
    // A promotion ends every local session, but only there.
    for [first, second, _] in sessions.iter().filter(|it| it[0].node != primary) {
        assert!(first.lives(&info) && second.lives(&info), "on {}", first.node);
    }
}

/// The primary's machine hangs until another node leads; that node.
fn fail_over(alone: &Alone, before: &ClusterStatus) -> String {
    let old = before.primary.as_ref().unwrap();
    nemesis::freeze(&alone.lab, old).unwrap();
    let open = |status: &ClusterStatus| status.epoch > before.epoch && status.phase == "open";
    let after = alone.lab.wait("another primary", RECOVERY, open);
    nemesis::thaw(&alone.lab, old).unwrap();
    after.unwrap().primary.unwrap()
}

/// Both replicas have a session that keeps them from applying what comes `then`; the primary is lost, and one of them leads.
fn leads_in_spite_of(statements: &str, then: impl Fn(&Alone)) {
    let alone = prepared();
    let before = alone.lab.wait_healthy(RECOVERY).unwrap();
    let info = alone.lab.info().unwrap();
    let holders: Vec<Local> = before
        .ack_set
        .iter()
        .map(|replica| Local::run(&info, replica, statements))
        .collect();
    then(&alone);
    assert_ne!(Some(fail_over(&alone, &before)), before.primary);
    drop(holders);
}

/// Regression: no write to that table succeeded, and the reason was not reported.
///
/// Scenario: A session locks a table on the primary, and clients wait for it.
#[tokio::test]
async fn the_holder_of_a_table_lock_that_blocks_clients_is_named() {
    let alone = Alone::up(&[]);
    let mut client = Conn::new(alone.options()).await.unwrap();
    for sql in ["CREATE DATABASE IF NOT EXISTS app", "CREATE TABLE app.locked (a INT)"] {
        client.query_drop(sql).await.unwrap();
    }
    let primary = alone.primary();
    let info = alone.lab.info().unwrap();
    let _holder = Local::run(&info, &primary, "LOCK TABLES app.locked WRITE; DO SLEEP(600)");
    while !is_locked(&info, &primary, "app") {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let _waiter = Local::run(&info, &primary, "INSERT INTO app.locked VALUES (1)");
    let text = "has locked app.locked";
    let doctor = alone.lab.await_output(&["doctor"], text, RECOVERY).unwrap();
    assert!(doctor.contains("KILL"), "{doctor}");
    alone
        .lab
        .await_output(&["status", "--verbose"], text, RECOVERY)
        .unwrap();
}

fn client(info: &Info, node: &str, statements: &str) -> std::process::Command {
    let admin = &info.accounts["admin"];
    let mut client = std::process::Command::new("mariadb");
    client.arg("--socket").arg(&info.node(node).unwrap().socket);
    client.args(["--user", &admin.user]).env("MYSQL_PWD", &admin.password);
    client.args(["--skip-column-names", "--execute", statements]);
    client
}

/// The rows of a query on a server's own socket.
fn query_server(info: &Info, node: &str, query: &str) -> String {
    String::from_utf8(client(info, node, query).output().unwrap().stdout).unwrap()
}

/// A local session that has run some statements and sleeps.
struct Sleeper {
    node: String,
    /// Of its connection.
    id: String,
    _client: Local,
}

impl Sleeper {
    /// `seconds` distinguishes this session from the others on the node.
    fn after(alone: &Alone, node: &str, statements: &str, seconds: u32) -> Self {
        let info = alone.lab.info().unwrap();
        let client = Local::run(&info, node, &format!("{statements}; DO SLEEP({seconds})"));
        let query = format!("SELECT ID FROM information_schema.PROCESSLIST WHERE INFO = 'DO SLEEP({seconds})'");
        let sleeps = |_: &ClusterStatus| !query_server(&info, node, &query).is_empty();
        alone.lab.wait("the lock", RECOVERY, sleeps).unwrap();
        Self {
            node: node.to_owned(),
            id: query_server(&info, node, &query).trim().to_owned(),
            _client: client,
        }
    }

    fn lives(&self, info: &Info) -> bool {
        let query = format!("SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = {}", self.id);
        !query_server(info, &self.node, &query).is_empty()
    }
}

/// Whether a session holds a lock on a table of this schema.
fn is_locked(info: &Info, node: &str, schema: &str) -> bool {
    let query = format!("SELECT 1 FROM information_schema.METADATA_LOCK_INFO WHERE TABLE_SCHEMA = '{schema}'");
    !query_server(info, node, &query).is_empty()
}

/// A client on a server's own socket, bypassing the agent's proxy. It runs until it is killed.
struct Local(std::process::Child);

impl Local {
    fn run(info: &Info, node: &str, statements: &str) -> Self {
        let mut client = client(info, node, statements);
        Self(client.stdout(std::process::Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Scenario: A replica falls behind: a report's transaction stays open before an `ALTER TABLE`, a session locks a table
/// for a backup, or a large `UPDATE` hits a table without a key.
#[test]
fn the_session_and_lock_that_block_an_applier_are_named() {
    let alone = prepared();
    let before = alone.lab.wait_healthy(RECOVERY).unwrap();
    let info = alone.lab.info().unwrap();
    let mut admin = session(&info, &info.node(&alone.primary()).unwrap().direct);
    let replica = before.ack_set.first().unwrap();
    let report = Local::run(&info, replica, "BEGIN; SELECT * FROM locks.t; SELECT SLEEP(600)");
    let taken = |_: &ClusterStatus| is_locked(&info, replica, "locks");
    alone.lab.wait("the report's lock", RECOVERY, taken).unwrap();
    admin.run("ALTER TABLE locks.t ADD COLUMN extra INT").unwrap();
    let printed = alone
        .lab
        .await_output(&["doctor"], "has locked locks.t", RECOVERY)
        .unwrap();
    assert!(
        printed.contains("ALTER TABLE locks.t ADD COLUMN extra INT"),
        "{printed}"
    );
    drop(report);
    alone.lab.wait_healthy(RECOVERY).unwrap();
    // Behind `LOCK TABLES` an applier has no lock of its own.
    let backup = Local::run(&info, replica, "LOCK TABLES locks.t READ; SELECT SLEEP(600)");
    alone.lab.wait("the backup's lock", RECOVERY, taken).unwrap();
    admin.run("INSERT INTO locks.t (id) VALUES (4711)").unwrap();
    alone
        .lab
        .await_output(&["doctor"], "has locked locks.t", RECOVERY)
        .unwrap();
    drop(backup);
    alone.lab.wait_healthy(RECOVERY).unwrap();
    for sql in [
        "CREATE TABLE locks.bare (a INT, b INT)",
        "INSERT INTO locks.bare SELECT seq, seq FROM locks.seq_1_to_60000",
        "UPDATE locks.bare SET b = b + 1",
    ] {
        admin.run(sql).unwrap();
    }
    alone
        .lab
        .await_output(&["doctor"], "locks.bare, which has no unique key", RECOVERY)
        .unwrap();
}
