//! The time that a supervisor needs to parse and plan one poll of a thousand simulated nodes.

use std::fmt::Write as _;

use anyhow::{Result, ensure};
use quorate_api::clock::Clock;
use quorate_model::redis::{NodeId, Observation, Observations, Policy, SLOTS, Step};
use quorate_planner::redis::{Offsets, examine_declared};
use quorate_redis::{PollReplies, sample_nodes};

use crate::bench::Figure;

const NODES: usize = 1000;
const MASTERS: usize = NODES / 2;
const ROUNDS: usize = 40;
/// The number of fields in a real `INFO` reply that Quorate ignores.
const OTHER_FIELDS: usize = 110;
const NOW_MS: u64 = 1_800_000_000_000;

/// Rounds with every node alive, and with one master dead.
///
/// # Errors
/// If the plan is not the right one.
pub fn scale() -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    let mut offsets = Offsets::default();
    for (name, dead) in [
        ("1,000 nodes read and planned", None),
        ("1,000 nodes read and planned, a master dead", Some(7)),
    ] {
        let answers: Vec<PollReplies> = (0..NODES).map(|nth| answers(nth, dead)).collect();
        let addresses: Vec<String> = (0..NODES).map(address).collect();
        let listed = list(dead);
        let mut times = Vec::new();
        for round in 0..ROUNDS {
            let begun = Clock.now();
            let mut observations = read(&addresses, &answers, &listed, (round, dead))?;
            offsets.compare(&mut observations, begun);
            let steps: Vec<Step> = examine_declared(&observations, NODES, Policy::Store)
                .steps()
                .cloned()
                .collect();
            drop(observations);
            times.push(Clock.now().since(begun));
            let expected = dead.map(|dead| Step::TakeOver {
                node: id(dead + MASTERS),
                from: id(dead),
            });
            ensure!(steps == expected.as_slice(), "{steps:?}");
        }
        figures.extend(Figure::of_gaps(name, &times, &[("p99", 100.0)]));
    }
    Ok(figures)
}

/// As `Client::sample` does, without the network.
fn read(
    addresses: &[String],
    answers: &[PollReplies],
    listed: &str,
    (round, dead): (usize, Option<usize>),
) -> Result<Observations> {
    let alive = || {
        addresses
            .iter()
            .zip(answers)
            .enumerate()
            .filter(|(nth, _)| Some(*nth) != dead)
    };
    let whole = |nth: usize, address: &str, answers: &PollReplies| {
        let own = format!("{address}@16379 ");
        answers.full_view(&listed.replacen(&own, &format!("{own}myself,"), 1), &addresses[nth])
    };
    let sampled = sample_nodes(addresses, round).unwrap_or_default();
    let views = alive().filter(|(_, (address, _))| sampled.contains(address));
    let views: Vec<_> = views
        .map(|(nth, (address, answers))| whole(nth, address, answers))
        .collect::<Result<_, _>>()?;
    let mut observations: Observations = dead
        .map(|dead| (address(dead), Observation::ConnectionRefused))
        .into_iter()
        .collect();
    for (nth, (address, answers)) in alive() {
        let known = views.iter().find(|view| view.id == answers.id).cloned();
        let view = match known.or_else(|| answers.partial_view(&views, address)) {
            Some(view) => view,
            None => whole(nth, address, answers)?,
        };
        observations.insert(address.clone(), Observation::Reachable(Box::new(view)));
    }
    Ok(observations)
}

/// As scattered as real names are.
fn id(nth: usize) -> NodeId {
    NodeId::new(format!(
        "{:016x}{nth:024}",
        (nth as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    ))
}

fn address(nth: usize) -> String {
    format!("10.0.{}.{}:6379", nth / 250, nth % 250 + 1)
}

/// `CLUSTER NODES`, without the mark of the speaker.
fn list(dead: Option<usize>) -> String {
    let bound = |nth: usize| nth * usize::from(SLOTS) / MASTERS;
    let line = |nth: usize| {
        let link = if Some(nth) == dead { "disconnected" } else { "connected" };
        let (role, slots) = match nth.checked_sub(MASTERS) {
            Some(master) => (format!("slave {}", id(master).as_str()), String::new()),
            None => ("master -".to_owned(), format!(" {}-{}", bound(nth), bound(nth + 1) - 1)),
        };
        format!(
            "{} {}@16379 {role} 0 {NOW_MS} {} {link}{slots}\n",
            id(nth).as_str(),
            address(nth),
            nth % MASTERS + 1
        )
    };
    (0..NODES).map(line).collect()
}

fn answers(nth: usize, dead: Option<usize>) -> PollReplies {
    let role = match nth.checked_sub(MASTERS) {
        None => "role:master\r\nmaster_repl_offset:5000".to_owned(),
        Some(master) => {
            let link = if Some(master) == dead {
                "down\r\nmaster_link_down_since_seconds:0"
            } else {
                "up"
            };
            let source = address(master).replace(':', "\r\nmaster_port:");
            format!("role:slave\r\nmaster_host:{source}\r\nmaster_link_status:{link}\r\nslave_repl_offset:5000")
        }
    };
    let mut info = format!(
        "redis_version:7.0.15\r\nrun_id:{nth}\r\nmaster_replid:{:040}\r\n{role}\r\n",
        nth % MASTERS
    );
    for field in 0..OTHER_FIELDS {
        let _infallible = write!(info, "another_field_{field}:123456789\r\n");
    }
    PollReplies {
        id: id(nth),
        cluster: "cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_current_epoch:500\r\n".to_owned(),
        info,
        keys: 1000,
        at_unix_ms: NOW_MS,
    }
}
