//! Parses and rewrites `CLUSTER NODES` and `nodes.conf`, which have one node per line.
//!
//! ```text
//! 7d33… 127.0.0.1:27001@37001,host.name,shard-id=… myself,master - 0 1797879358000 1 connected 0-5460 [7->-de35…]
//! id    address         bus   names                flags         master ping pong epoch link    slots  open slots
//! ```

use std::collections::BTreeMap;

use quorate_model::redis::{FailureFlag, NodeId, NodeLine, Role, SLOTS, SlotSet};

use crate::ParseError;

/// Parses a reply. `own` is the address at which the node was polled, since it may not know its own address.
pub(crate) fn nodes(text: &str, own: &str) -> Result<BTreeMap<NodeId, NodeLine>, ParseError> {
    read(text, own, false)
}

/// Parses `nodes.conf`, which lists both ports of a node that has two. `encrypted` selects the TLS port.
pub(crate) fn parse_nodes_conf(
    text: &str,
    own: &str,
    encrypted: bool,
) -> Result<BTreeMap<NodeId, NodeLine>, ParseError> {
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("vars ")).collect();
    read(&lines.join("\n"), own, encrypted)
}

/// The address that the server announces in its `nodes.conf`; none until it knows its own.
pub(crate) fn announced_address(text: &str, encrypted: bool) -> Option<String> {
    let mut lines = text.lines().filter_map(|it| line(it, encrypted));
    lines.find(|it| it.myself)?.address
}

/// Rewrites `nodes.conf` so that the server is a replica of `new_master`, which receives its slots. `None` if the file does
/// not list that node.
pub(crate) fn rewrite_as_replica(text: &str, new_master: &NodeId) -> Option<String> {
    let lines: Vec<Vec<&str>> = text.lines().map(|line| line.split(' ').collect()).collect();
    let is_own = |words: &&Vec<&str>| {
        words
            .get(2)
            .is_some_and(|flags| flags.split(',').any(|flag| flag == "myself"))
    };
    let own = lines.iter().find(is_own)?;
    let slots = own.get(FIXED_FIELDS..)?;
    let mut found = false;
    let changed = lines.iter().map(|words| {
        let Some(head) = words.get(..FIXED_FIELDS).filter(|_| words.first() != Some(&"vars")) else {
            return words.join(" ");
        };
        let is_new_master = words.first() == Some(&new_master.as_str());
        found |= is_new_master;
        let (from, to, master) = match (is_own(&words), is_new_master) {
            (true, _) => ("master", "slave", new_master.as_str()),
            (false, true) => ("slave", "master", "-"),
            (false, false) => return words.join(" "),
        };
        let mut head: Vec<String> = head.iter().map(|word| (*word).to_owned()).collect();
        if let [_, _, flags, of, ..] = &mut head[..] {
            *flags = flags.replace(from, to);
            master.clone_into(of);
        }
        if is_new_master {
            let is_slot_range = |word: &&&str| !word.starts_with('[');
            head.extend(
                words
                    .iter()
                    .skip(FIXED_FIELDS)
                    .chain(slots)
                    .filter(is_slot_range)
                    .map(|word| (*word).to_owned()),
            );
        }
        head.join(" ")
    });
    let changed: Vec<String> = changed.collect();
    found.then(|| changed.join("\n") + "\n")
}

/// Rewrites `nodes.conf` with the new addresses and bus ports of the `moved` nodes. `encrypted` is as for [`parse_nodes_conf`].
pub(crate) fn rewrite_addresses(text: &str, moved: &[&NodeLine], encrypted: bool) -> String {
    let rewritten = |line: &str| {
        let [id, at, flags, rest] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let node = moved.iter().find(|node| node.id.as_str() == id)?;
        let flags: Vec<&str> = flags.split(',').filter(|flag| *flag != "noaddr").collect();
        Some(format!(
            "{id} {} {} {rest}",
            rewrite_address(at, node, encrypted)?,
            flags.join(",")
        ))
    };
    let lines = text
        .lines()
        .map(|line| rewritten(line).unwrap_or_else(|| line.to_owned()));
    lines.map(|line| line + "\n").collect()
}

/// Rewrites the address field `word` so that [`parse_address`] returns the address of `node`.
fn rewrite_address(word: &str, node: &NodeLine, encrypted: bool) -> Option<String> {
    let (host, mut port) = node.address.as_ref()?.rsplit_once(':')?;
    let mut parts: Vec<String> = word.split(',').map(str::to_owned).collect();
    if let Some(tls_port) = parts.iter_mut().find(|part| encrypted && part.starts_with("tls-port=")) {
        *tls_port = format!("tls-port={port}");
        port = word.split_once('@')?.0.rsplit_once(':')?.1;
    }
    *parts.first_mut()? = format!("{host}:{port}@{}", node.bus_port);
    Some(parts.join(","))
}

/// The number of fields before the slots in each line.
const FIXED_FIELDS: usize = 8;

fn read(text: &str, own: &str, encrypted: bool) -> Result<BTreeMap<NodeId, NodeLine>, ParseError> {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let nodes = lines.map(|text| {
        let mut line = line(text, encrypted).ok_or_else(|| ParseError {
            what: text.chars().take(200).collect(),
            of: "CLUSTER NODES",
        })?;
        if line.myself {
            line.address = Some(own.to_owned());
        }
        Ok((line.id.clone(), line))
    });
    nodes.collect()
}

fn line(text: &str, encrypted: bool) -> Option<NodeLine> {
    let mut words = text.split_ascii_whitespace();
    let id = NodeId::new(words.next()?);
    let at = words.next()?;
    let (address, bus_port) = parse_address(at, encrypted)?;
    let host = at
        .split(',')
        .nth(1)
        .filter(|name| !name.is_empty() && !name.contains('='));
    let flags: Vec<&str> = words.next()?.split(',').collect();
    let has = |flag: &str| flags.contains(&flag);
    let master = words.next()?;
    let pinged_unix_ms = words.next()?.parse().ok()?;
    let pong_unix_ms = words.next()?.parse().ok()?;
    let config_epoch = words.next()?.parse().ok()?;
    let connected = match words.next()? {
        "connected" => true,
        "disconnected" => false,
        _ => return None,
    };
    let mut line = NodeLine {
        id,
        address: address.filter(|_| !has("noaddr")),
        host: host.map(str::to_owned),
        bus_port,
        myself: has("myself"),
        role: if has("master") || master == "-" {
            Role::Master
        } else {
            Role::Replica {
                of: NodeId::new(master),
            }
        },
        failing: match (has("fail"), has("fail?")) {
            (true, _) => FailureFlag::Confirmed,
            (false, true) => FailureFlag::Suspected,
            (false, false) => FailureFlag::No,
        },
        handshake: has("handshake"),
        pong_unix_ms,
        pinged_unix_ms,
        config_epoch,
        connected,
        slots: SlotSet::default(),
        migrating: BTreeMap::new(),
        importing: BTreeMap::new(),
    };
    words.try_for_each(|word| slots(&mut line, word))?;
    Some(line)
}

/// Parses `host:port@bus` and the fields that newer servers append after a comma.
fn parse_address(word: &str, encrypted: bool) -> Option<(Option<String>, u16)> {
    let mut parts = word.split(',');
    let word = parts.next()?;
    let (address, bus) = word.split_once('@').unwrap_or((word, "0"));
    let (host, port) = address.rsplit_once(':')?;
    let tls_port = parts.find_map(|part| part.strip_prefix("tls-port="));
    let port = tls_port.filter(|_| encrypted).unwrap_or(port);
    let known = !host.is_empty() && port != "0";
    Some((known.then(|| format!("{host}:{port}")), bus.parse().ok()?))
}

fn slots(line: &mut NodeLine, word: &str) -> Option<()> {
    let Some(open) = word.strip_prefix('[').and_then(|word| word.strip_suffix(']')) else {
        let found: SlotSet = word.parse().ok()?;
        found.ranges().for_each(|range| line.slots.insert(range));
        return Some(());
    };
    let (flags, slot, other) = if let Some((slot, to)) = open.split_once("->-") {
        (&mut line.migrating, slot, to)
    } else {
        let (slot, from) = open.split_once("-<-")?;
        (&mut line.importing, slot, from)
    };
    flags.insert(slot.parse().ok().filter(|slot| *slot < SLOTS)?, NodeId::new(other));
    Some(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ANSWER: &str = "\
7d330eab5736d2de1aabf09d68cb672171f00b81 :27001@37001 myself,master - 0 1797879358000 1 connected 0-5460 5462 [7->-de359e676396c2393968d77a658d10ea0aa20240]
de359e676396c2393968d77a658d10ea0aa20240 127.0.0.1:27002@37002,db2.example,shard-id=69bc master,fail - 0 1797879358010 2 disconnected 5463-10922
9d6c3ea40dcc8f5bff92dde9a0a3a22ab14de006 :0@0 slave,fail?,noaddr 8b8bae1f0f6ef0cf1e61dd3696756ef719685a06 0 1797879358010 6 connected
8b8bae1f0f6ef0cf1e61dd3696756ef719685a06 ::1:27003@37003 master - 0 1797879358120 3 connected 10923-16383 [7-<-7d330eab5736d2de1aabf09d68cb672171f00b81]
";

    #[test]
    fn real_lines_are_read() {
        let nodes = nodes(ANSWER, "10.0.0.1:27001").unwrap();
        let by = |start: &str| nodes.values().find(|line| line.id.as_str().starts_with(start)).unwrap();
        let own = by("7d33");
        assert_eq!(own.address.as_deref(), Some("10.0.0.1:27001"));
        assert_eq!(own.slots.to_string(), "0-5460 5462");
        assert_eq!(own.migrating[&7], by("de35").id);
        let failed = by("de35");
        assert_eq!(
            (failed.failing, failed.connected, failed.bus_port),
            (FailureFlag::Confirmed, false, 37002)
        );
        assert_eq!(
            (failed.host.as_deref(), own.host.as_deref()),
            (Some("db2.example"), None)
        );
        let lost = by("9d6c");
        assert_eq!((lost.address.as_deref(), lost.failing), (None, FailureFlag::Suspected));
        assert_eq!(
            lost.role,
            Role::Replica {
                of: by("8b8b").id.clone()
            }
        );
        assert_eq!(by("8b8b").address.as_deref(), Some("::1:27003"));
        assert_eq!(by("8b8b").importing[&7], own.id);
    }

    #[test]
    fn a_file_names_both_ports() {
        let id = "0".repeat(40);
        let text = format!(
            "{id} 10.0.0.1:0@16379,,tls-port=6380,shard-id=1 master - 0 1 1 connected 0-5\nvars currentEpoch 6 lastVoteEpoch 0\n"
        );
        let address = |encrypted| {
            parse_nodes_conf(&text, "", encrypted).unwrap()[&NodeId::new(id.as_str())]
                .address
                .clone()
        };
        assert_eq!(address(true).as_deref(), Some("10.0.0.1:6380"));
        assert_eq!(address(false), None);
    }

    #[test]
    fn a_new_address_changes_nothing_else() {
        let moved = line("bb 10.0.0.9:7001@17001 master - 0 1 2 connected", false).unwrap();
        let file = |bb: &str| {
            format!(
                "aa 10.0.0.1:7000@17000 myself,slave bb 0 1 3 connected\nbb {bb} - 0 1 2 connected 0-99\nvars currentEpoch 3 lastVoteEpoch 0\n"
            )
        };
        for (before, encrypted, after) in [
            ("10.0.0.2:7000@17000,db2 master", true, "10.0.0.9:7001@17001,db2 master"),
            (":0@0 master,noaddr", false, "10.0.0.9:7001@17001 master"),
            (
                "::1:7000@17000,,tls-port=0 master",
                false,
                "10.0.0.9:7001@17001,,tls-port=0 master",
            ),
            (
                "::1:0@17000,,tls-port=7000,shard-id=1 master",
                true,
                "10.0.0.9:0@17001,,tls-port=7001,shard-id=1 master",
            ),
        ] {
            assert_eq!(rewrite_addresses(&file(before), &[&moved], encrypted), file(after));
        }
    }

    #[test]
    fn half_a_line_is_an_error_and_no_node() {
        for cut in [10, 60, 80, 90] {
            let line = ANSWER.get(..cut).unwrap();
            assert!(nodes(line, "h:1").is_err(), "{line}");
        }
    }

    proptest! {
        #[test]
        fn nothing_makes_it_panic(text in "[ -~\n]{0,200}", cut in 0_usize..700) {
            let _ = nodes(&text, "h:1");
            let _ = nodes(&format!("{}{text}", ANSWER.get(..cut).unwrap_or_default()), "h:1");
        }
    }

    #[test]
    fn a_server_announces_an_address_once_it_knows_one() {
        assert_eq!(announced_address(ANSWER, false), None);
        let known = ANSWER.replacen(" :27001", " 10.0.0.1:27001", 1);
        assert_eq!(announced_address(&known, false).as_deref(), Some("10.0.0.1:27001"));
    }

    #[test]
    fn a_former_master_starts_as_a_replica_of_its_successor() {
        let text = "aa 10.0.0.1:7000@17000 myself,master - 0 1 3 connected 0-99 200 [7->-bb]\n\
                    bb 10.0.0.2:7000@17000 master - 0 1 2 connected 100-199\n\
                    cc 10.0.0.3:7000@17000 slave aa 0 1 3 connected\n\
                    vars currentEpoch 3 lastVoteEpoch 0\n";
        let expected = "aa 10.0.0.1:7000@17000 myself,slave cc 0 1 3 connected\n\
                        bb 10.0.0.2:7000@17000 master - 0 1 2 connected 100-199\n\
                        cc 10.0.0.3:7000@17000 master - 0 1 3 connected 0-99 200\n\
                        vars currentEpoch 3 lastVoteEpoch 0\n";
        assert_eq!(rewrite_as_replica(text, &NodeId::new("cc")).as_deref(), Some(expected));
        assert_eq!(rewrite_as_replica(text, &NodeId::new("dd")), None);
    }
}
