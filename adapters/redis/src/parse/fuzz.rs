//! Fuzzes the parsers of `CLUSTER NODES` and `INFO` with generated replies, both valid and damaged.
//!
//! `cargo test` tries a few hundred cases; `make fuzz` runs for the requested time.

use std::collections::BTreeMap;

use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use quorate_model::redis::{FailureFlag, NodeId, NodeLine, Role, SLOTS, SlotSet};

use super::{Info, nodes, parse_nodes_conf, replica_addresses, replication, rewrite_as_replica, write_refusal};

/// The address at which the reporting node was polled.
const OWN: &str = "own:1";

/// The tokens that are inserted: the formats' delimiters and keywords, and boundary numbers.
const TOKENS: [&str; 24] = [
    " ",
    "\n",
    "\r\n",
    ":",
    ",",
    "=",
    "@",
    "-",
    "[",
    "]",
    "->-",
    "-<-",
    "é",
    "\0",
    "0",
    "9",
    "myself,",
    "noaddr,",
    "vars ",
    ",tls-port=",
    "16384",
    "65536",
    "18446744073709551615",
    "999999999999999",
];

/// A valid reply with up to three changes, each of which removes some characters and may insert a token.
fn damaged(valid: impl Strategy<Value = String>) -> impl Strategy<Value = String> {
    let removed = prop_oneof![4 => 0_usize..3, 1 => 0_usize..200];
    let change = (any::<Index>(), removed, option::weighted(0.8, select(&TOKENS[..])));
    (valid, vec(change, 1..4)).prop_map(|(text, changes)| {
        let mut characters: Vec<char> = text.chars().collect();
        for (at, removed, token) in changes {
            let at = at.index(characters.len() + 1);
            characters.splice(
                at..(at + removed).min(characters.len()),
                token.unwrap_or_default().chars(),
            );
        }
        characters.into_iter().collect()
    })
}

fn id() -> impl Strategy<Value = NodeId> {
    (0_u8..8).prop_map(|nth| NodeId::new(format!("{nth:04x}")))
}

prop_compose! {
    fn node()(
        (id, of) in (id(), option::of(id())),
        address in option::of((select(&["10.0.0.1", "::1"][..]), 1_u16..)),
        host in option::of(Just("db.example".to_owned())),
        (myself, handshake, connected) in any::<(bool, bool, bool)>(),
        failing in select(&[FailureFlag::No, FailureFlag::Suspected, FailureFlag::Confirmed][..]),
        (bus_port, pinged_unix_ms, pong_unix_ms, config_epoch) in any::<(u16, u64, u64, u64)>(),
        ranges in vec((0..SLOTS, 0_u16..3000), 0..4),
        migrating in btree_map(0..SLOTS, id(), 0..2),
        importing in btree_map(0..SLOTS, id(), 0..2),
    ) -> NodeLine {
        let mut slots = SlotSet::default();
        ranges.into_iter().for_each(|(first, more)| slots.insert(first..=first + more));
        let address = if myself { Some(OWN.to_owned()) } else { address.map(|(host, port)| format!("{host}:{port}")) };
        let role = of.map_or(Role::Master, |of| Role::Replica { of });
        NodeLine {
            id, address, host, bus_port, myself, role, failing, handshake, pinged_unix_ms, pong_unix_ms, config_epoch,
            connected, slots, migrating, importing,
        }
    }
}

fn cluster() -> impl Strategy<Value = BTreeMap<NodeId, NodeLine>> {
    vec(node(), 1..5).prop_map(|all| all.into_iter().map(|node| (node.id.clone(), node)).collect())
}

/// Formats a line as a server does.
fn printed(node: &NodeLine) -> String {
    let master = match &node.role {
        Role::Master => "-",
        Role::Replica { of } => of.as_str(),
    };
    let flags = [
        ("myself", node.myself),
        ("master", node.role == Role::Master),
        ("slave", node.role != Role::Master),
        ("fail?", node.failing == FailureFlag::Suspected),
        ("fail", node.failing == FailureFlag::Confirmed),
        ("handshake", node.handshake),
        ("noaddr", node.address.is_none()),
    ];
    let flags: Vec<&str> = flags.iter().filter(|(_, set)| *set).map(|(flag, _)| *flag).collect();
    let migrating = node
        .migrating
        .iter()
        .map(|(slot, to)| format!(" [{slot}->-{}]", to.as_str()));
    let importing = node
        .importing
        .iter()
        .map(|(slot, from)| format!(" [{slot}-<-{}]", from.as_str()));
    let ranges = node.slots.ranges().map(|range| match range.into_inner() {
        (first, last) if first == last => format!(" {first}"),
        (first, last) => format!(" {first}-{last}"),
    });
    format!(
        "{} {}@{},{} {} {master} {} {} {} {}connected{}\n",
        node.id.as_str(),
        node.address.as_deref().unwrap_or(":0"),
        node.bus_port,
        node.host.as_deref().unwrap_or_default(),
        flags.join(","),
        node.pinged_unix_ms,
        node.pong_unix_ms,
        node.config_epoch,
        if node.connected { "" } else { "dis" },
        ranges.chain(migrating).chain(importing).collect::<String>(),
    )
}

fn reply(cluster: &BTreeMap<NodeId, NodeLine>) -> String {
    cluster.values().map(printed).collect()
}

/// `INFO` of a master or a replica at `offset`, with replicas at these ports.
fn info(master: bool, offset: u64, ports: &[u16]) -> String {
    let role = if master {
        format!("role:master\r\nmin_slaves_good_slaves:1\r\nmaster_repl_offset:{offset}\r\n")
    } else {
        format!(
            "role:slave\r\nmaster_host:::1\r\nmaster_port:7\r\nmaster_link_status:down\r\nslave_repl_offset:{offset}\r\n\
             master_link_down_since_seconds:3\r\nmaster_repl_offset:0\r\n"
        )
    };
    let line = |(nth, port)| format!("slave{nth}:ip=::1,port={port},state=online,offset=1,lag=0\r\n");
    format!(
        "used_memory:9\r\nmaxmemory:10\r\nmaxmemory_policy:noeviction\r\n\r\n# Replication\r\n{role}connected_slaves:{}\r\n{}",
        ports.len(),
        ports.iter().enumerate().map(line).collect::<String>()
    )
}

fn any_info() -> impl Strategy<Value = String> {
    (any::<bool>(), any::<u64>(), vec(any::<u16>(), 0..3))
        .prop_map(|(master, offset, ports)| info(master, offset, &ports))
}

proptest! {
    #[test]
    fn valid_nodes_are_read_as_they_were_printed(cluster in cluster()) {
        let text = reply(&cluster);
        prop_assert_eq!(&nodes(&text, OWN).unwrap(), &cluster);
        let file = format!("{text}vars currentEpoch 6 lastVoteEpoch 0\n");
        prop_assert_eq!(parse_nodes_conf(&file, OWN, false).unwrap(), cluster);
    }

    #[test]
    fn damaged_nodes_are_an_error_or_a_possible_cluster(text in damaged(cluster().prop_map(|all| reply(&all))), leader in id()) {
        let _ = parse_nodes_conf(&text, OWN, true);
        if let Some(changed) = rewrite_as_replica(&text, &leader) {
            prop_assert_eq!(changed.lines().count(), text.lines().count());
        }
        // No line depends on another one, and none is skipped.
        let lines: Result<Vec<_>, _> = text.lines().map(|line| nodes(line, OWN)).collect();
        let found = nodes(&text, OWN).ok();
        prop_assert_eq!(&lines.ok().map(|lines| lines.into_iter().flatten().collect()), &found);
        for node in found.iter().flat_map(BTreeMap::values) {
            let open = node.migrating.keys().chain(node.importing.keys()).copied();
            let ends = node.slots.ranges().map(|range| *range.end());
            prop_assert!(open.chain(ends).all(|slot| slot < SLOTS), "no such slot: {node:?}");
            prop_assert!(node.address.as_ref().is_none_or(|address| !address.ends_with(":0")));
        }
    }

    #[test]
    fn valid_info_is_read_as_it_was_printed(master in any::<bool>(), offset in any::<u64>(), ports in vec(1_u16.., 0..12)) {
        let text = info(master, offset, &ports);
        let info = Info::of(&text);
        let found = replication(&info);
        prop_assert_eq!((found.offset, found.source.as_deref()), (offset, (!master).then_some("::1:7")));
        prop_assert_eq!(replica_addresses(&info), ports.iter().map(|port| format!("::1:{port}")).collect::<Vec<_>>());
        prop_assert_eq!(write_refusal(&info), None);
    }

    #[test]
    fn damaged_info_yields_no_invented_values(text in damaged(any_info())) {
        let info = Info::of(&text);
        let _ = write_refusal(&info);
        let offset = replication(&info).offset;
        prop_assert!(offset == 0 || text.contains(&offset.to_string()));
        prop_assert!(replica_addresses(&info).len() <= text.matches("ip=").count());
    }
}
