//! A Redis Cluster as the API shows it.

use quorate_api::clock::Clock;
use quorate_api::rest::{HeldBackView, RedisShardView, RedisStatus, RepairView, TroubleView};
use quorate_model::redis::{Due, Examination, Incident, Map, Repair, Shard, Trouble};
use quorate_planner::redis::due_at;

use super::history::History;
use crate::config::{RedisConfig, RepairConfig};

/// Steps of one repair that are shown.
const STEPS_SHOWN: usize = 8;

pub(super) fn status(
    name: &str,
    config: &RedisConfig,
    found: &Examination,
    due: &Due,
    (map, history): (Option<&Map>, &History),
) -> RedisStatus {
    let automatic = config.repair == RepairConfig::Automatic;
    let held_back = found.troubles.iter().filter_map(|trouble| {
        let left = due_at(found, due, config.grace.into(), trouble)?.since(Clock.now());
        let waiting_for = match (automatic, left.is_zero()) {
            (false, _) => "`quorate redis fix`, since `repair` is `manual`",
            (true, false) => "the trouble to last, since it may pass or be somebody's work",
            (true, true) => "a leader, and a majority of the supervisors that sees the same",
        };
        Some(HeldBackView {
            what: shown(trouble).repair,
            waiting_for: waiting_for.to_owned(),
            until_ms: u64::try_from(left.as_millis()).ok().filter(|ms| automatic && *ms > 0),
        })
    });
    RedisStatus {
        name: name.to_owned(),
        served: u32::try_from(found.served).unwrap_or(u32::MAX),
        shards: found.shards.iter().map(shard).collect(),
        troubles: found.troubles.iter().map(shown).collect(),
        automatic,
        cache: !config.policy.is_store(),
        held_back: held_back.collect(),
        generation: map.map(|map| map.generation).filter(|generation| *generation > 0),
        repairs: history.incidents(map).iter().map(repair).collect(),
        at_unix_ms: Clock.unix().0,
    }
}

fn repair(incident: &Incident) -> RepairView {
    RepairView {
        at_unix_ms: incident.at.0,
        problem: incident.problem.clone(),
        steps: incident.steps.clone(),
        failed: incident.failed.clone(),
    }
}

fn shard(shard: &Shard) -> RedisShardView {
    let successor = shard
        .replicas
        .iter()
        .find(|(id, _)| Some(id) == shard.successor.as_ref());
    RedisShardView {
        master: shard.address.clone(),
        serves: shard.serves,
        slots: shard.slots.to_string(),
        replicas: shard.replicas.iter().map(|(_, address)| address.clone()).collect(),
        successor: successor.map(|(_, address)| address.clone()),
    }
}

fn shown(trouble: &Trouble) -> TroubleView {
    let repair = match &trouble.repair {
        Repair::Steps(steps) => {
            let mut lines: Vec<String> = steps.iter().take(STEPS_SHOWN).map(ToString::to_string).collect();
            if let Some(more @ 1..) = steps.len().checked_sub(STEPS_SHOWN) {
                lines.push(format!("and {more} more such steps"));
            }
            lines.join("; ")
        }
        Repair::Wait { why } => format!("wait for {why}"),
        Repair::Person { remedy } => remedy.clone(),
    };
    TroubleView {
        code: trouble.code.clone(),
        severity: trouble.severity.into(),
        problem: trouble.problem.clone(),
        repair,
    }
}
