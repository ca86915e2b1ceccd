//! Sessions that try to keep their writes out of the binlog.

use quorate_chaos::wire::Session;

use super::{session, socket_relay};
use crate::{Alone, RECOVERY};

const SETTING: &str = "door.allow_unlogged_writes";

fn assert_refused(session: &mut Session, sql: &str) {
    let error = session.refused(sql).unwrap();
    assert!(error.code == 1227 && error.text.contains(SETTING), "{sql:.80}: {error}");
}

/// Scenario: `admin` loads a MySQL dump, which sets `SQL_LOG_BIN=0`, and then the primary changes.
#[test]
fn disabling_the_binlog_is_refused_on_every_port() {
    let alone = Alone::up(&[]);
    let (lab, info) = (&alone.lab, alone.lab.info().unwrap());
    let (router, node) = (&info.routers[0], info.node(&alone.primary()).unwrap());
    let mut local = session(&info, &socket_relay(&node.socket));
    local.run("CREATE DATABASE u").unwrap();
    local.run("CREATE TABLE u.t (id SERIAL)").unwrap();
    let mut rows = 0;
    for address in [&router.rw, &router.tunnel, &node.direct] {
        let mut admin = session(&info, address);
        admin
            .run("SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN")
            .unwrap();
        admin.run("SET @sql = 'SET sql_log_bin=0', skip_replication=1").unwrap();
        let prepared = admin.prepare("SET sql_log_bin=0").unwrap().id;
        let error = admin.execute(prepared, &[]).err().unwrap();
        assert!(format!("{error:#}").contains(SETTING), "{error:#}");
        let error = admin.prepare("SET sql_log_bin=?").err().unwrap();
        assert!(format!("{error:#}").contains(SETTING), "{error:#}");
        for sql in [
            "SET @@SESSION.SQL_LOG_BIN= 0",
            "/*!40101 SET NAMES utf8, `sql_log_bin` := OFF */",
            "SET STATEMENT sql_log_bin=0 FOR INSERT INTO u.t VALUES ()",
            "EXECUTE IMMEDIATE 'SET sql_log_bin=0'",
            "PREPARE s FROM @sql",
            "CREATE PROCEDURE u.p() SET sql_log_bin=0",
            "SET gtid_domain_id=1000000000",
        ] {
            assert_refused(&mut admin, sql);
            admin.run("INSERT INTO u.t VALUES ()").unwrap();
            rows += 1;
        }
        admin
            .run("SET @@SESSION.SQL_LOG_BIN = @MYSQLDUMP_TEMP_LOG_BIN")
            .unwrap();
        assert_refused(&mut admin, &format!("SET sql_log_bin=0, @a='{}'", "x".repeat(200_000)));
    }

    // The text does not show these, but session tracking does.
    local.run("CREATE PROCEDURE u.old() SET sql_log_bin=0").unwrap();
    for sql in ["CALL u.old()", "EXECUTE IMMEDIATE REVERSE('0=nib_gol_lqs TES')"] {
        assert_refused(&mut session(&info, &router.rw), sql);
    }
    lab.await_output(&["doctor"], "sql_log_bin=0", RECOVERY).unwrap();

    // The router restores this setting on the next primary.
    let mut admin = session(&info, &router.rw);
    admin.run("SET sql_log_bin=1").unwrap();
    lab.must(&["switchover"]).unwrap();
    assert_eq!(
        admin.value("SELECT COUNT(*) FROM u.t FOR UPDATE").unwrap(),
        rows.to_string()
    );
}
