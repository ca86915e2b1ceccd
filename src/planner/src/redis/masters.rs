//! Checks each shard's master.
//!
//! Rule: a dead master is replaced by its best eligible replica; without one, the shard is lost. A master that is
//! unreachable but not known to be dead is waited for. A reachable master is checked for leftover `fail` flags and
//! refused writes. Invariant: a takeover is proposed only if `is_dead` holds for the master.

use quorate_model::Severity;
use quorate_model::redis::{Failing, NodeId, Policy, Repair, Shard, Sight, Step, Trouble};

use super::picture::Picture;
use super::trouble::{named, trouble};
use super::{candidate, lost};

/// The code of a master that refuses writes.
pub(super) const REFUSES: &str = "master.refuses";

/// The code of a master that has returned but is still flagged as failed.
pub(super) const BACK: &str = "master.back";

/// A master counts as returned if some node received its pong within this time, which does not exceed the shortest
/// sensible node timeout.
const HEARD_MAX_MS: u64 = 2000;

pub(super) fn examine(picture: &Picture<'_>, shards: &[Shard], policy: Policy, troubles: &mut Vec<Trouble>) {
    for shard in shards {
        if shard.answers {
            troubles.extend(still_failing(picture, shard));
            troubles.extend(refusing(picture, shard));
            troubles.extend(lost::unbar(picture, shard));
        } else if picture.is_dead(&shard.master) {
            let found = dead(picture, shard, policy);
            let waits = found.steps().is_empty();
            troubles.push(found);
            troubles.extend(lost::bar(picture, shard).filter(|_| waits));
        } else {
            troubles.push(quiet(picture, shard));
            troubles.extend(lost::bar_stale(picture, shard).filter(|_| policy == Policy::Store));
        }
    }
}

/// Reports masters that still consider the cluster down when there is no other critical finding. Redis waits up to five
/// seconds before it trusts a majority that has returned.
pub(super) fn hesitant(picture: &Picture<'_>, shards: &[Shard], troubles: &mut Vec<Trouble>) {
    if troubles.iter().any(|trouble| trouble.severity == Severity::Critical) {
        return;
    }
    for shard in shards.iter().filter(|shard| shard.answers && !shard.serves) {
        let problem = format!(
            "{} refuses clients: it reports the cluster as down",
            named(picture, &shard.master)
        );
        let why = "its cluster state to recover; Redis takes up to five seconds".to_owned();
        troubles.push(trouble(
            "master.hesitates",
            Severity::Critical,
            problem,
            Repair::Wait { why },
        ));
    }
}

/// The finding for a master that serves reads but refuses writes.
fn refusing(picture: &Picture<'_>, shard: &Shard) -> Option<Trouble> {
    let view = picture.views.get(&shard.master)?;
    let problem = format!(
        "{} refuses writes: {}",
        named(picture, &shard.master),
        view.refuses.as_deref()?
    );
    let can_write = |node: &&NodeId| picture.views.get(node).is_some_and(|view| view.refuses.is_none());
    // Hand over only for a disk failure: if memory is full, the replica's is full too.
    let repair = match shard.successor.as_ref().filter(|_| view.disk_fails).filter(can_write) {
        Some(node) => Repair::Steps(vec![Step::HandOver {
            node: node.clone(),
            from: shard.master.clone(),
        }]),
        None if view.replication.lacks_replicas => Repair::Person {
            remedy: "start its replica, or CONFIG SET min-replicas-to-write 0. With `--fence-writes` its agent does that, unless it \
                     hangs (`kill -CONT`) or reaches too few nodes"
                .to_owned(),
        },
        None if view.disk_fails => Repair::Person {
            remedy: "free space on its disk, then run BGREWRITEAOF on it. Migrate no slots until then: it exits if it cannot write `nodes.conf`".to_owned(),
        },
        None => Repair::Person {
            remedy: "add memory (CONFIG SET maxmemory) or disk space, or migrate some of its slots with `quorate redis reshard`; \
                     end a pause with CLIENT UNPAUSE"
                .to_owned(),
        },
    };
    Some(trouble(REFUSES, Severity::Critical, problem, repair))
}

fn dead(picture: &Picture<'_>, shard: &Shard, policy: Policy) -> Trouble {
    let master = &shard.master;
    let found = format!(
        "{} is down: slots {} are unavailable",
        named(picture, master),
        shard.slots
    );
    match candidate::choose(picture, master) {
        Ok(node) => {
            let step = Step::TakeOver {
                node: node.clone(),
                from: master.clone(),
            };
            let problem = format!("{found}; {}", lost::at_stake(picture, node));
            trouble("master.dead", Severity::Critical, problem, Repair::Steps(vec![step]))
        }
        Err(why) => lost::shard(picture, shard, policy, &found, &why),
    }
}

/// The finding for a master that did not answer the poll but is not known to be dead.
fn quiet(picture: &Picture<'_>, shard: &Shard) -> Trouble {
    let why = match picture.sight(&shard.master) {
        Some(Sight::Busy { why }) => format!("is busy ({why})"),
        Some(Sight::Denies { why }) => {
            let problem = format!("{} refuses this client: {why}", named(picture, &shard.master));
            let remedy = "give it the password that the other servers have, or name an account that may run CLUSTER, INFO and PING: \
                          --user and --password-file, for supervisors `user` and `password_file`".to_owned();
            return trouble("node.denies", Severity::Critical, problem, Repair::Person { remedy });
        }
        _ => "is unreachable from here, but a majority has not marked it as failed".to_owned(),
    };
    let why = format!("{} {why}", named(picture, &shard.master));
    let wait = "it to respond, or other nodes to confirm the failure".to_owned();
    trouble("master.quiet", Severity::Warning, why, Repair::Wait { why: wait })
}

/// The finding for a reachable master that other nodes still flag as failed. Redis clears the flag of a master with
/// slots only after twice the node timeout; forgetting and meeting it again is faster.
fn still_failing(picture: &Picture<'_>, shard: &Shard) -> Option<Trouble> {
    let master = &shard.master;
    // A replica cannot forget its own master.
    let follows = |id: &NodeId| picture.views.get(id).is_some_and(|view| view.master() == Some(master));
    let blamed = picture
        .others(master)
        .filter(|(_, line)| line.failing == Failing::Agreed);
    let by: Vec<&NodeId> = blamed.map(|(id, _)| id).filter(|id| !follows(id)).collect();
    if by.is_empty() {
        return None;
    }
    // If it were forgotten while its bus is unreachable, it could not be met again, and no master would vote for its
    // replica.
    if picture.is_unheard(master, HEARD_MAX_MS) {
        let problem = format!(
            "{} is reachable from here, but not on the cluster bus",
            named(picture, master)
        );
        let why = "Redis to elect its replica, or its bus port to become reachable".to_owned();
        return Some(trouble(
            "master.isolated",
            Severity::Critical,
            problem,
            Repair::Wait { why },
        ));
    }
    let problem = format!(
        "{} is back, but {} other nodes still mark it as failed",
        named(picture, master),
        by.len()
    );
    let waits = picture.views.values().any(|view| view.valkey);
    let repair = match picture.places.get(master) {
        // Valkey propagates `CLUSTER FORGET` and would then refuse to meet the node again.
        Some(place) if !waits => {
            let forget = by.iter().map(|on| Step::Forget {
                on: (*on).clone(),
                node: master.clone(),
            });
            let meet = by.iter().map(|on| Step::Meet {
                on: (*on).clone(),
                node: master.clone(),
                address: (*place).to_owned(),
            });
            Repair::Steps(forget.chain(meet).collect())
        }
        _ => Repair::Wait {
            why: "twice the node timeout, after which they clear the flag".to_owned(),
        },
    };
    Some(trouble(BACK, Severity::Critical, problem, repair))
}
