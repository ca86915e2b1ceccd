//! Checks the routing of statement texts, including their classification.

use super::*;
use crate::session::needs::node_hash;
use crate::sql::classify::classify;
use crate::sql::lex::Dialect;

/// The state of a new session.
fn new_session(pins: &Pins) -> RoutingState<'_> {
    RoutingState {
        in_primary_transaction: false,
        in_replica_transaction: false,
        autocommit: true,
        has_characteristics: false,
        pins,
        last_server_role: ServerRole::Primary,
    }
}

fn decided(text: &str, routing_state: &RoutingState<'_>) -> RouteDecision {
    let verdict = classify(text.as_bytes(), Dialect::default());
    decide_route(&StatementProfile::of(text.as_bytes(), &verdict), routing_state)
}

fn server_role(text: &str, routing_state: &RoutingState<'_>) -> ServerRole {
    decided(text, routing_state).server_role
}

const READS: [&str; 4] = [
    "SELECT * FROM t",
    "SELECT COUNT(*) FROM t JOIN u USING (id)",
    "WITH x AS (SELECT 1) SELECT * FROM x",
    "SHOW TABLES",
];

#[test]
fn a_new_session_reads_from_replicas_and_writes_to_the_primary() {
    let pins = Pins::default();
    for text in READS {
        assert_eq!(server_role(text, &new_session(&pins)), ServerRole::Replica, "{text}");
    }
    for text in [
        "INSERT INTO t VALUES (1)",
        "INSERT INTO t SELECT * FROM u",
        "DELETE FROM t RETURNING *",
        "CREATE TABLE t (a INT)",
        "BEGIN",
        "START TRANSACTION READ WRITE",
        "SET @x=1",
        "CALL p()",
        "not SQL at all",
    ] {
        assert_eq!(server_role(text, &new_session(&pins)), ServerRole::Primary, "{text}");
    }
}

#[test]
fn without_autocommit_everything_goes_to_the_primary() {
    let pins = Pins::default();
    let routing_state = RoutingState {
        autocommit: false,
        ..new_session(&pins)
    };
    for text in READS {
        assert_eq!(server_role(text, &routing_state), ServerRole::Primary, "{text}");
    }
    let hinted = decided("/* quorate route to replica */ SELECT 1", &routing_state);
    assert_eq!(
        (hinted.server_role, hinted.why),
        (ServerRole::Primary, "autocommit is off")
    );
}

#[test]
fn a_read_only_transaction_stays_on_one_replica_with_all_that_is_in_it() {
    let pins = Pins::default();
    for begin in [
        "START TRANSACTION READ ONLY",
        "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY",
        "/* quorate route to replica */ START TRANSACTION READ ONLY",
    ] {
        assert_eq!(server_role(begin, &new_session(&pins)), ServerRole::Replica, "{begin}");
    }
    let primary = "/* quorate route to primary */ START TRANSACTION READ ONLY";
    assert_eq!(server_role(primary, &new_session(&pins)), ServerRole::Primary);
    let inside = RoutingState {
        in_replica_transaction: true,
        ..new_session(&pins)
    };
    // The server refuses the write with its own error.
    for text in [
        "SELECT 1",
        "INSERT INTO t VALUES (1)",
        "COMMIT",
        "/* quorate route to primary */ SELECT 1",
    ] {
        assert_eq!(server_role(text, &inside), ServerRole::Replica, "{text}");
    }
    // These run outside the transaction, or end it.
    for text in [
        "SET GLOBAL max_connections = 5",
        "SET PASSWORD = ''",
        "FLUSH STATUS",
        "CREATE TABLE t (a INT)",
        "GRANT SELECT ON t TO u",
        "BEGIN",
    ] {
        assert_eq!(server_role(text, &inside), ServerRole::Primary, "{text}");
    }
    for text in ["DROP TEMPORARY TABLE t", "CALL p()", "SET @a = 1", "SELECT 1; SELECT 2"] {
        assert_eq!(server_role(text, &inside), ServerRole::Replica, "{text}");
    }
}

#[test]
fn set_transaction_keeps_the_next_transaction_on_the_same_server() {
    let pins = Pins::default();
    let announced = RoutingState {
        has_characteristics: true,
        ..new_session(&pins)
    };
    for text in [
        "SELECT 1",
        "START TRANSACTION READ ONLY",
        "/* quorate route to replica */ SELECT 1",
    ] {
        assert_eq!(server_role(text, &announced), ServerRole::Primary, "{text}");
    }
}

#[test]
fn a_pin_holds_all_of_a_read_only_transaction() {
    let mut pins = Pins::default();
    pins.set(Pin::UserVariable, "");
    for begin in [
        "START TRANSACTION READ ONLY",
        "/* quorate route to replica */ START TRANSACTION READ ONLY",
        "/* quorate route to node db2 */ START TRANSACTION READ ONLY",
    ] {
        assert_eq!(server_role(begin, &new_session(&pins)), ServerRole::Primary, "{begin}");
    }
}

/// Even in a read that would stay where the last statement ran: on a replica the variable is NULL.
#[test]
fn a_variable_that_only_the_primary_has_is_read_there() {
    let mut pins = Pins::default();
    pins.set(Pin::UserVariable, "");
    let routing_state = RoutingState {
        last_server_role: ServerRole::Replica,
        ..new_session(&pins)
    };
    for text in [
        "SELECT @x",
        "SELECT VARIABLE_VALUE-@x FROM information_schema.session_status",
        "/* quorate route to replica */ SELECT @x",
        "/* quorate route to last */ SELECT @x",
        "/* quorate route to node db2 */ SELECT @x",
    ] {
        assert_eq!(server_role(text, &routing_state), ServerRole::Primary, "{text}");
    }
    for text in ["SELECT 1", "SELECT * FROM information_schema.session_status"] {
        assert_eq!(server_role(text, &routing_state), ServerRole::Replica, "{text}");
    }
}

#[test]
fn a_transaction_that_writes_stays_on_the_primary() {
    let pins = Pins::default();
    let inside = RoutingState {
        in_primary_transaction: true,
        last_server_role: ServerRole::Replica,
        ..new_session(&pins)
    };
    for text in [
        "SELECT 1",
        "SHOW WARNINGS",
        "/* quorate route to replica */ SELECT 1",
        "COMMIT",
    ] {
        assert_eq!(server_role(text, &inside), ServerRole::Primary, "{text}");
    }
}

#[test]
fn reads_that_may_write_or_lock_go_to_the_primary() {
    let pins = Pins::default();
    for text in [
        "SELECT writes(1)",
        "SELECT a FROM t WHERE b = db.writes(1)",
        "SELECT * FROM t FOR UPDATE",
        "SELECT * FROM t LOCK IN SHARE MODE",
        "SELECT * FROM t INTO OUTFILE '/tmp/x'",
        "SELECT 1 INTO @v",
        "SELECT @v := 1",
        "SELECT NEXTVAL(s)",
        "SELECT NEXT VALUE FOR s",
        "SELECT GET_LOCK('a', 1)",
        "SELECT LAST_INSERT_ID()",
    ] {
        assert_eq!(server_role(text, &new_session(&pins)), ServerRole::Primary, "{text}");
    }
    for text in ["SELECT writes(1)", "SELECT NEXTVAL(s)", "UPDATE t SET a=1"] {
        let hinted = decided(&format!("/* quorate route to node db2 */ {text}"), &new_session(&pins));
        let expected = (ServerRole::Primary, None, "a hint cannot send a write to a replica");
        assert_eq!((hinted.server_role, hinted.node, hinted.why), expected, "{text}");
    }
}

#[test]
fn hints_select_the_server() {
    let pins = Pins::default();
    let last = RoutingState {
        last_server_role: ServerRole::Replica,
        ..new_session(&pins)
    };
    for (text, expected) in [
        ("/* quorate route to primary */ SELECT 1", ServerRole::Primary),
        ("-- maxscale route to slave\nSELECT 1", ServerRole::Replica),
        ("/* quorate route to last */ SELECT 1", ServerRole::Replica),
        ("SHOW WARNINGS", ServerRole::Replica),
    ] {
        assert_eq!(server_role(text, &last), expected, "{text}");
    }
    assert_eq!(server_role("SHOW WARNINGS", &new_session(&pins)), ServerRole::Primary);
    let named = decided("/* quorate route to node db2 */ SELECT 1", &new_session(&pins));
    assert_eq!(
        (named.server_role, named.node),
        (ServerRole::Replica, Some(node_hash(b"db2")))
    );
}

#[test]
fn pins_hold_the_statements_that_depend_on_them() {
    for (pin, text, expected) in [
        (Pin::LockedTables, "SELECT 1", ServerRole::Primary),
        (Pin::Settings, "SELECT 1", ServerRole::Primary),
        (Pin::UserLock, "SELECT 1", ServerRole::Replica),
        (Pin::UserVariable, "SELECT 1", ServerRole::Replica),
        (Pin::UserVariable, "SELECT @x", ServerRole::Primary),
        (Pin::TemporaryTable, "SELECT 1", ServerRole::Replica),
    ] {
        let mut pins = Pins::default();
        pins.set(pin, "");
        let decision = decided(text, &new_session(&pins));
        assert_eq!(decision.server_role, expected, "{pin}: {text}");
        if expected == ServerRole::Primary {
            assert_eq!(decision.why, pin.name());
        }
    }
}
