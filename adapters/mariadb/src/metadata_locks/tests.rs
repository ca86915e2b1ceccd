//! The locks in these tests were recorded from a real server.

use super::*;

/// `description` is a mode and a table or a schema, or empty.
fn has(thread: u64, seconds: u64, what: &str) -> Lock {
    let (mode, object) = what.split_once(' ').unwrap_or_default();
    let table = object.split_once('.');
    Lock {
        thread,
        held_for: Duration::from_secs(seconds),
        is_applier: false,
        state: String::new(),
        statement: None,
        table: table.map(|(schema, name)| (schema.to_owned(), name.to_owned())),
        schema: Some(object.to_owned()).filter(|schema| table.is_none() && !schema.is_empty()),
        mode: format!("MDL_{mode}"),
        account: format!("user{thread}@host"),
    }
}

pub(crate) fn waits(thread: u64, seconds: u64, what: &str, statement: &str) -> Lock {
    Lock {
        state: "Waiting for table metadata lock".to_owned(),
        statement: Some(statement.to_owned()).filter(|text| !text.is_empty()),
        ..has(thread, seconds, what)
    }
}

pub(crate) fn applier(lock: Lock) -> Lock {
    Lock {
        is_applier: true,
        ..lock
    }
}

/// The blocker reported for the last of these locks. Older transactions that block no session are present too; `o` is a
/// letter in most statements.
fn named(locks: &[Lock]) -> Option<u64> {
    let unrelated = [has(90, 99, "SHARED_READ app.o"), has(91, 98, "SHARED_WRITE app.o")];
    let all = [&unrelated, locks].concat();
    holder(&all, locks.last().unwrap(), "quorate_agent").map(|culprit| culprit.connection)
}

const INSERT: &str = "insert into t values (1)";

#[test]
fn a_writer_is_blocked_by_write_blocking_locks_and_not_by_readers() {
    for mode in WRITE_BLOCKING_MODES {
        let barred = format!("{} app.t", mode.trim_start_matches("MDL_"));
        // With the lock of an earlier statement; without a text; through a trigger.
        for (own, statement) in [
            ("", INSERT),
            ("SHARED_WRITE app.o", INSERT),
            ("", ""),
            ("", "delete from u"),
        ] {
            let locks = [
                has(1, 50, "SHARED_READ app.t"),
                has(2, 9, &barred),
                applier(waits(3, 5, own, statement)),
            ];
            assert_eq!(named(&locks), Some(2), "{mode}, {own}, {statement}");
        }
    }
}

#[test]
fn the_statement_identifies_which_of_two_locked_tables_blocks_it() {
    let locks = [
        has(1, 50, "SHARED_READ_ONLY app.values_"),
        has(2, 40, "SHARED_READ_ONLY app.in"),
        has(3, 9, "SHARED_READ_ONLY app.t"),
        applier(waits(4, 5, "", "insert into `app`.`t` values (9)")),
    ];
    assert_eq!(named(&locks), Some(3));
}

#[test]
fn ddl_waits_for_readers_of_its_table() {
    for (own, statement) in [
        ("SHARED_UPGRADABLE app.t", "alter table t add column x int"),
        ("", "drop table t"),
        ("EXCLUSIVE app.a", "rename table a to b, t to u"),
    ] {
        let locks = [
            has(1, 60, "SHARED_READ other.t"),
            has(2, 9, "SHARED_READ app.t"),
            applier(waits(3, 5, own, statement)),
            applier(waits(3, 5, "INTENTION_EXCLUSIVE app", statement)),
        ];
        assert_eq!(named(&locks), Some(2), "{statement}");
    }
    let dropped = applier(waits(3, 5, "EXCLUSIVE app", "drop database app"));
    assert_eq!(named(&[dropped]), Some(90));
}

#[test]
fn a_writer_behind_a_waiting_session_is_traced_to_the_root_blocker() {
    let locks = [
        has(1, 60, "SHARED_READ app.t"),
        waits(2, 10, "INTENTION_EXCLUSIVE app", "lock tables t write"),
        applier(waits(3, 5, "", INSERT)),
    ];
    assert_eq!(named(&locks), Some(1));
}

#[test]
fn a_request_to_block_writes_to_a_table_waits_for_its_writers() {
    let locks = [
        has(1, 60, "SHARED_READ app.t"),
        has(2, 9, "SHARED_WRITE app.t"),
        waits(3, 5, "SHARED_READ app.t", "LOCK TABLES t READ"),
    ];
    assert_eq!(named(&locks), Some(2));
}

#[test]
fn an_engine_lock_is_traced_to_a_holder_of_the_same_table() {
    let mut writer = applier(waits(3, 5, "SHARED_WRITE app.t", INSERT));
    writer.state = "Waiting for table level lock".to_owned();
    assert_eq!(named(&[has(1, 9, "SHARED_READ app.t"), writer]), Some(1));
}

#[test]
fn a_global_lock_is_not_attributed_to_a_user_of_a_table() {
    let mut writer = applier(waits(3, 5, "SHARED_WRITE app.t", INSERT));
    writer.state = "Waiting for backup lock".to_owned();
    assert_eq!(named(&[has(1, 9, "SHARED_READ app.t"), writer]), None);
}

#[test]
fn the_agent_is_never_named() {
    let locks = [has(1, 9, "SHARED_READ_ONLY app.t"), applier(waits(2, 5, "", INSERT))];
    assert!(holder(&locks, &locks[1], "quorate_agent").is_some());
    assert_eq!(holder(&locks, &locks[1], "user1"), None);
}

#[test]
fn a_lock_holder_is_named_when_clients_have_waited_long() {
    let alter = "alter table t add x int";
    let locks = [
        has(50, 60, "SHARED_READ app.t"),
        waits(51, 10, "INTENTION_EXCLUSIVE app", alter),
        waits(51, 10, "SHARED_UPGRADABLE app.t", alter),
        waits(52, 9, "", INSERT),
    ];
    let found = |threshold| find_blocker(&locks, "quorate_agent", Duration::from_secs(threshold));
    assert_eq!(found(5).unwrap().description, "has locked app.t");
    assert_eq!(found(5).unwrap().connection, 50);
    assert_eq!(found(11), None);
}
