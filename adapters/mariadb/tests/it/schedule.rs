//! Scheduled events on the next primary.

use mysql_async::prelude::Queryable;
use quorate_mariadb::schedule::resume_events;

use crate::support::{Cluster, LIMIT};

/// In a data directory that predates the record of events, the binlog alone shows which were enabled.
#[tokio::test(flavor = "multi_thread")]
async fn without_a_record_the_binlog_shows_which_events_were_enabled() {
    let Cluster {
        mut nodes,
        relays: _relays,
    } = Cluster::of(2).await;
    let mut admin = nodes[0].admin().await;
    for sql in [
        "DROP TABLE quorate.schedule",
        "CREATE EVENT app.runs ON SCHEDULE EVERY 1 DAY DO DELETE FROM app.t",
        "CREATE EVENT app.rests ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM app.t",
    ] {
        admin.query_drop(sql).await.unwrap();
    }
    let observation = nodes[0].observe().await;
    nodes[1].caught_up(&observation).await;
    let index = nodes[1].layout.binlog_index();
    let resumed = resume_events(&nodes[1].connector, &index, LIMIT).await.unwrap();
    assert_eq!((resumed.enabled, resumed.skipped), (1, Vec::new()));
    let states = "SELECT EVENT_NAME, STATUS FROM information_schema.EVENTS ORDER BY 1";
    let states: Vec<(String, String)> = nodes[1].admin().await.query(states).await.unwrap();
    let expected = [("rests", "DISABLED"), ("runs", "ENABLED")];
    assert_eq!(
        states,
        expected.map(|(name, state)| (name.to_owned(), state.to_owned()))
    );
}
