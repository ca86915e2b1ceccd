//! Builds the health report of a cluster.
//!
//! Inputs: one poll, the configured number of servers and the policy. Rule: every check runs on the same cluster view,
//! and findings are sorted by severity. Invariant: no repair is proposed if fewer than half of the nodes are reachable,
//! two servers share a node ID, or the nodes form several clusters of which none has a majority.

use quorate_model::Severity;
use quorate_model::redis::{Examination, Policy, Repair, Shard, Sights, Trouble};

use super::picture::Picture;
use super::trouble::trouble;
use super::{disks, map, masters, members, migrations, ownership, placement, replicas, users};

/// Examines a cluster from one poll, under the `store` policy.
#[must_use]
pub fn examine(sights: &Sights) -> Examination {
    examine_declared(sights, usize::MAX, Policy::Store)
}

/// Examines a cluster under `policy`. Once `declared` servers are reachable, dead nodes are considered surplus.
#[must_use]
pub fn examine_declared(sights: &Sights, declared: usize, policy: Policy) -> Examination {
    let picture = Picture::new(sights);
    let mut shards = picture.shards();
    shards.sort_by(|one, other| one.slots.cmp(&other.slots));
    let serving = shards.iter().filter(|shard| shard.serves);
    let held = migrations::held(&picture);
    // Other nodes may redirect clients to a master for slots that it refuses.
    let refused = |shard: &&Shard| {
        let own = picture.views.get(&shard.master).and_then(|view| view.own());
        own.map_or(0, |own| {
            shard
                .slots
                .iter()
                .filter(|slot| !own.slots.contains(*slot) || held.contains(slot))
                .count()
        })
    };
    let served = serving.map(|shard| shard.slots.len() - refused(&shard)).sum();
    let mut troubles = Vec::new();
    let blind = blind(&picture);
    let members = blind.is_none().then(|| map::members(&picture)).flatten();
    if let Some(blind) = blind {
        troubles.push(blind);
    } else {
        masters::examine(&picture, &shards, policy, &mut troubles);
        members::examine(&picture, &shards, declared, &mut troubles);
        replicas::examine(&picture, &shards, &mut troubles);
        placement::examine(&picture, &shards, &mut troubles);
        disks::examine(&picture, &mut troubles);
        troubles.extend(users::examine(&picture));
        ownership::examine(&picture, &mut troubles);
        migrations::examine(&picture, &mut troubles);
        masters::hesitant(&picture, &shards, &mut troubles);
    }
    troubles.sort_by_key(|trouble| std::cmp::Reverse(trouble.severity));
    Examination {
        shards,
        served,
        troubles,
        members,
    }
}

/// The finding that forbids all repairs, if any: a duplicate node ID, more than one cluster, or fewer than half of the
/// nodes reachable, which suggests that the observer is the one partitioned.
fn blind(picture: &Picture<'_>) -> Option<Trouble> {
    if let Some((node, address)) = picture.twins().next() {
        let problem = format!("{address} and another server both report the node ID {node}");
        let remedy = "stop the server that was started from a copy of the other's data directory, or list nodes of one cluster only";
        let repair = Repair::Person {
            remedy: remedy.to_owned(),
        };
        return Some(trouble("node.twice", Severity::Critical, problem, repair));
    }
    if let Some((one, other)) = picture.apart() {
        let problem = format!("{one} and {other} belong to different clusters");
        let remedy = "list nodes of one cluster only: merging two clusters deletes data".to_owned();
        return Some(trouble(
            "cluster.two",
            Severity::Critical,
            problem,
            Repair::Person { remedy },
        ));
    }
    let (answering, known) = (picture.views.len(), picture.known().count());
    (answering * 2 < known || answering == 0).then(|| {
        let problem = format!("only {answering} of {known} nodes are reachable from here");
        let remedy =
            "start the servers that are down, or check the network; repairs need at least half of the nodes".to_owned();
        trouble("view.partial", Severity::Critical, problem, Repair::Person { remedy })
    })
}
