//! Checks session ids, kills and snapshots.

use super::*;
use crate::fleet::session_info::CAUSE_CHARS;
use crate::session::route::ServerRole;

const NOW: Moment = Moment::from_micros(1_000_000);

fn address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 5))
}

#[test]
fn ids_stay_in_their_range_and_are_never_taken_twice() {
    let registry = Registry::new(u32::MAX);
    let last = registry.register("rw", address(), NOW);
    let first = registry.register("rw", address(), NOW);
    assert_eq!((last.id, first.id), (SESSION_IDS.end - 1, SESSION_IDS.start));
    registry.next.store(u32::MAX, Ordering::Relaxed);
    assert_eq!(registry.register("rw", address(), NOW).id, SESSION_IDS.start + 1);
    assert_eq!(registry.count(), 2);
    assert!(registry.find(SESSION_IDS.start + 1).is_none());
}

#[tokio::test]
async fn a_kill_reaches_its_session_once_and_the_end_of_a_session_stays() {
    let registry = Registry::new(7);
    let session = registry.register("rw", address(), NOW);
    assert_eq!(session.take_kill(), None);
    registry.find(session.id).unwrap().kill(Kill::Query);
    assert_eq!(session.killed().await, Kill::Query);
    assert_eq!(session.take_kill(), None);
    let info = registry.find(session.id).unwrap();
    info.kill(Kill::Connection);
    info.kill(Kill::Query);
    assert_eq!(session.killed().await, Kill::Connection);
    assert_eq!(session.take_kill(), Some(Kill::Connection));
}

#[tokio::test]
async fn the_effect_of_a_kill_is_known_when_it_is_answered() {
    let registry = Registry::new(7);
    let session = registry.register("rw", address(), NOW);
    assert_eq!(session.await_pending_kills().await, None);
    let order = registry.find(session.id).unwrap().begin_kill();
    let refused = async {
        tokio::task::yield_now().await;
        drop(order);
    };
    assert_eq!(tokio::join!(session.await_pending_kills(), refused).0, None);
    let order = registry.find(session.id).unwrap().begin_kill();
    let carried_out = async {
        tokio::task::yield_now().await;
        registry.find(session.id).unwrap().kill(Kill::Query);
        drop(order);
    };
    assert_eq!(
        tokio::join!(session.await_pending_kills(), carried_out).0,
        Some(Kill::Query)
    );
    // A `KILL QUERY` that arrives after its command does not affect the next one.
    session.kill(Kill::Query);
    session.begin(3, NOW);
    assert_eq!(session.take_kill(), None);
    session.kill(Kill::Connection);
    session.begin(3, NOW);
    assert_eq!(session.take_kill(), Some(Kill::Connection));
}

#[test]
fn a_session_snapshot_shows_its_backends_and_pins() {
    let registry = Registry::new(1);
    let session = registry.register("rw", address(), NOW);
    session.set_user("app");
    session.set_database("shop");
    session.begin(3, NOW);
    session.set_pins(&[("user lock", &*"SELECT GET_LOCK('a', 1) ".repeat(50))], NOW);
    let thread = Backend {
        node: "m1".into(),
        thread: 42,
    };
    session.set_backend(ServerRole::Primary, Some(thread.clone()));
    let [seen] = <[_; 1]>::try_from(registry.snapshot()).unwrap();
    assert_eq!(
        (seen.user.as_str(), seen.database.as_str(), seen.current_command),
        ("app", "shop", Some((3, NOW)))
    );
    assert_eq!(seen.backends, [Some(thread), None]);
    assert_eq!(seen.pins.len(), 1);
    assert!(seen.pins[0].cause.starts_with("SELECT GET_LOCK") && seen.pins[0].cause.len() == CAUSE_CHARS);
    session.end(ServerRole::Replica);
    session.set_pins(&[], NOW);
    let seen = session.snapshot();
    assert_eq!(
        (seen.current_command, seen.commands, seen.on_replica, seen.pins),
        (None, 1, 1, Vec::new())
    );
}
