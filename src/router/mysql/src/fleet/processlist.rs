//! One process list and one space of ids for all servers. No I/O.
//!
//! | ids | name |
//! |---|---|
//! | below 2^30 | a thread of the primary, as in its `information_schema` |
//! | 2^30 to 2^31 | a session of this router, on whichever servers it uses |
//! | bit 31 set | a thread of any node: the node's position by name in bits 27 to 30, and the thread id in the other bits |
//!
//! All routers derive the same thread ids, so any of them can kill another's statement.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use quorate_model::{Moment, NodeId};

use super::positions::FleetView;
use super::session_info::{Backend, Snapshot};
use crate::auth::rows::{ResultSet, Row};

/// The listener whose sessions use more than one thread.
pub(crate) const LISTENER: &str = "rw";
/// Some drivers read the id in the greeting as a signed 32-bit number.
pub const SESSION_IDS: Range<u32> = 1 << 30..1 << 31;

const NODE_FLAG: u64 = 1 << 31;
const THREAD_BITS: u32 = 27;
const THREAD_MASK: u64 = (1 << THREAD_BITS) - 1;
const NODES_MAX: usize = 16;

const ID: usize = 0;
const USER: usize = 1;
const HOST: usize = 2;
const DATABASE: usize = 3;
const COMMAND: usize = 4;
const TIME: usize = 5;
const STATE: usize = 6;
const PROGRESS: usize = 8;

/// One server's `SHOW PROCESSLIST`.
#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) node: NodeId,
    pub(crate) result: ResultSet,
}

/// The user who requests the list.
#[derive(Debug)]
pub(crate) struct Viewer<'a> {
    /// Restricts the list to this user; `None` with the PROCESS privilege.
    pub(crate) only_user: Option<&'a str>,
    pub(crate) now: Moment,
}

/// The thread that an id names; none for a session id.
pub(crate) fn server_thread(id: u64, view: &FleetView) -> Option<Backend> {
    if id < u64::from(SESSION_IDS.start) {
        let node = view.primary.as_ref()?.node().clone();
        return Some(Backend { node, thread: id });
    }
    let position = usize::try_from(id >> THREAD_BITS).ok()? % NODES_MAX;
    let node = view.nodes.get(position).filter(|_| id & NODE_FLAG != 0)?.clone();
    let thread = id >> u32::BITS << THREAD_BITS | id & THREAD_MASK;
    Some(Backend { node, thread })
}

fn thread_id(node: &NodeId, thread: u64, nodes: &[NodeId]) -> Option<u64> {
    let position = nodes.iter().take(NODES_MAX).position(|it| it == node)? as u64;
    Some(thread >> THREAD_BITS << u32::BITS | NODE_FLAG | position << THREAD_BITS | thread & THREAD_MASK)
}

/// Lists each of this router's sessions once, every other thread of the primary, and the other statements on replicas.
pub(crate) fn merge(
    primary: Listing,
    replicas: Vec<Listing>,
    sessions: &[Snapshot],
    nodes: &[NodeId],
    viewer: &Viewer<'_>,
) -> ResultSet {
    let sessions = sessions.iter().filter(|session| session.listener == LISTENER);
    let owners: BTreeMap<(&NodeId, u64), &Snapshot> = sessions
        .clone()
        .flat_map(|session| {
            let threads = session.backends.iter().flatten();
            threads.map(move |it| ((&it.node, it.thread), session))
        })
        .collect();
    let definitions = primary.result.definitions.clone();
    let mut listed: BTreeMap<u64, Row> = BTreeMap::new();
    for (nth, Listing { node, result }) in std::iter::once(primary).chain(replicas).enumerate() {
        for mut row in result.rows {
            let Some(thread) = text(&row, ID).and_then(|id| id.parse::<u64>().ok()) else {
                continue;
            };
            let is_active = text(&row, COMMAND) != Some("Sleep");
            let id = match owners.get(&(&node, thread)) {
                Some(session) => {
                    set(&mut row, HOST, session.address.to_string());
                    Some(u64::from(session.id)).filter(|id| is_active || !listed.contains_key(id))
                }
                None if nth == 0 && thread < u64::from(SESSION_IDS.start) => Some(thread),
                None if nth == 0 || is_active && text(&row, USER) != Some("system user") => {
                    thread_id(&node, thread, nodes)
                }
                None => None,
            };
            row.resize(definitions.len(), None);
            listed.extend(id.map(|id| (id, row)));
        }
    }
    for session in sessions.filter(|session| viewer.only_user.is_none_or(|user| user == session.user)) {
        let row = listed.entry(u64::from(session.id)).or_default();
        if row.is_empty() || text(row, COMMAND) == Some("Sleep") {
            *row = waiting_or_idle(session, definitions.len(), viewer.now);
        }
    }
    let rows = listed.into_iter().map(|(id, mut row)| {
        set(&mut row, ID, id.to_string());
        row
    });
    ResultSet {
        definitions,
        rows: rows.collect(),
    }
}

/// The row of a session that runs nothing on a server.
fn waiting_or_idle(session: &Snapshot, columns: usize, now: Moment) -> Row {
    let (command, state) = match session.current_command {
        Some(_) => ("Query", "Waiting in the router"),
        None => ("Sleep", ""),
    };
    let user = Some(&*session.user).filter(|user| !user.is_empty());
    let mut row = vec![None; columns];
    set(&mut row, USER, user.unwrap_or("unauthenticated user").to_owned());
    set(&mut row, HOST, session.address.to_string());
    if !session.database.is_empty() {
        set(&mut row, DATABASE, session.database.clone());
    }
    set(&mut row, COMMAND, command);
    set(&mut row, TIME, now.since(session.last_command).as_secs().to_string());
    set(&mut row, STATE, state);
    set(&mut row, PROGRESS, "0.000");
    row
}

fn text(row: &Row, column: usize) -> Option<&str> {
    std::str::from_utf8(row.get(column)?.as_ref()?).ok()
}

fn set(row: &mut Row, column: usize, value: impl Into<Bytes>) {
    if let Some(cell) = row.get_mut(column) {
        *cell = Some(value.into());
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::registry::Registry;
    use super::*;
    use crate::session::route::ServerRole;

    fn nodes() -> Vec<NodeId> {
        ["m1", "m2", "m3"].map(NodeId::from).into()
    }

    fn listing(node: &str, rows: &[(&'static str, &'static str, &'static str)]) -> Listing {
        let row = |&(id, user, command): &_| [id, user, "localhost", "", command, "7"].map(|it| Some(Bytes::from(it)));
        let result = ResultSet {
            definitions: vec![Bytes::new(); 9],
            rows: rows.iter().map(|it| row(it).into()).collect(),
        };
        Listing {
            node: node.into(),
            result,
        }
    }

    proptest! {
        #[test]
        fn a_thread_id_names_its_node_and_thread(position in 0..3_usize, thread: u32) {
            let view = FleetView { nodes: nodes(), ..FleetView::default() };
            let expected = Backend { node: view.nodes[position].clone(), thread: thread.into() };
            let id = thread_id(&expected.node, expected.thread, &view.nodes).unwrap();
            prop_assert!(id >= u64::from(SESSION_IDS.end));
            prop_assert_eq!(server_thread(id, &view), Some(expected));
        }
    }

    #[test]
    fn a_session_is_listed_once_with_its_running_statement() {
        let registry = Registry::new(SESSION_IDS.start);
        let [reading, idle, foreign] = ["app", "app", "other"].map(|user| {
            let info = registry.register(LISTENER, ([127, 0, 0, 1], 5).into(), Moment::ZERO);
            info.set_user(user);
            info
        });
        for (server_role, node, thread) in [(ServerRole::Primary, "m1", 10), (ServerRole::Replica, "m2", 10)] {
            let node = node.into();
            reading.set_backend(server_role, Some(Backend { node, thread }));
        }
        let primary = listing("m1", &[("10", "app", "Sleep"), ("11", "app", "Sleep")]);
        let replica = [
            ("5", "system user", "Slave_IO"),
            ("10", "app", "Query"),
            ("11", "app", "Query"),
            ("12", "app", "Sleep"),
        ];
        let viewer = Viewer {
            only_user: Some("app"),
            now: Moment::ZERO,
        };
        let replicas = vec![listing("m2", &replica)];
        let merged = merge(primary, replicas, &registry.snapshot(), &nodes(), &viewer);
        let rows = merged.rows.iter();
        let rows = rows.map(|row| (text(row, ID).unwrap().parse().unwrap(), text(row, COMMAND).unwrap()));
        let expected = [
            (11, "Sleep"),
            (u64::from(reading.id), "Query"),
            (u64::from(idle.id), "Sleep"),
            (NODE_FLAG + (1 << THREAD_BITS) + 11, "Query"),
        ];
        assert_eq!(rows.collect::<Vec<(u64, &str)>>(), expected, "{foreign:?}");
    }
}
