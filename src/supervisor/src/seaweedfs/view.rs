//! A look as the API shows it.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::rest::{HeldBackView, SeaweedfsStatus, SeverityView, TroubleView, VolumeServerView};
use quorate_model::seaweedfs::{Step, Trouble};
use quorate_seaweedfs::Error;

use super::repairs::{Repairs, Wait, Waiting};
use super::round::first;
use super::survey::Seen;
use super::{Due, Keeper};

/// Steps of one trouble that are shown.
const STEPS_SHOWN: usize = 8;

/// While no master answers.
pub(super) fn unheard(keeper: &Keeper, error: &Error, repairs: &Repairs<'_>) -> SeaweedfsStatus {
    let trouble = TroubleView {
        code: "masters.unheard".to_owned(),
        severity: SeverityView::Critical,
        problem: chain(error),
        repair: "start the masters; two of three must run and reach each other. If they run, compare `tls` with their security.toml".to_owned(),
    };
    SeaweedfsStatus {
        troubles: vec![trouble],
        ..bare(keeper, repairs)
    }
}

pub(super) fn status(
    keeper: &Keeper,
    seen: &Seen,
    (due, waiting): (&[Due], &[Waiting]),
    repairs: &Repairs<'_>,
) -> SeaweedfsStatus {
    let mut held_back = held_back(waiting);
    let running = repairs.running();
    let obstacle = match &repairs.unlocked {
        _ if !keeper.is_automatic() => Some("a person: `quorate storage repair` (repair: manual)".to_owned()),
        Some(why) if why.contains("already locked") => {
            Some(format!("SeaweedFS's lock; `unlock` in `weed shell` frees it ({why})"))
        }
        Some(why) => Some(format!("SeaweedFS's lock, which the leading master gives out ({why})")),
        None => (!running.is_empty()).then(|| "the repairs that run".to_owned()),
    };
    let queued = due
        .iter()
        .map(|(step, _)| step)
        .filter(|step| !running.contains_key(&step.volume()));
    held_back.extend(obstacle.and_then(|it| held(&queued.collect::<Vec<_>>(), it, None)));
    SeaweedfsStatus {
        servers: small(seen.living.servers.len()),
        volumes: Some([small(seen.found.volumes), small(seen.found.complete)]),
        volume_servers: servers(seen),
        troubles: seen.found.troubles.iter().map(shown).chain(failing(waiting)).collect(),
        held_back,
        ..bare(keeper, repairs)
    }
}

fn bare(keeper: &Keeper, repairs: &Repairs<'_>) -> SeaweedfsStatus {
    SeaweedfsStatus {
        name: keeper.name.clone(),
        servers: 0,
        volumes: None,
        volume_servers: Vec::new(),
        held_back: Vec::new(),
        running: repairs.running().into_values().collect(),
        troubles: Vec::new(),
        automatic: keeper.is_automatic(),
        repairs: repairs.done.iter().cloned().collect(),
        incidents: Vec::new(),
        at_unix_ms: Clock.unix().0,
    }
}

fn servers(seen: &Seen) -> Vec<VolumeServerView> {
    let views = seen.all.servers.iter().map(|(address, server)| {
        let living = seen.living.servers.get(address);
        let only = server
            .volumes
            .keys()
            .filter(|id| seen.living.copies(**id).all(|(at, _, _)| at == address));
        VolumeServerView {
            address: address.clone(),
            rack: format!("{}/{}", server.place.center, server.place.rack),
            answers: living.is_some(),
            volumes: small(server.volumes.len()),
            only_copies: small(only.count()),
            free: living.map_or(0, |server| server.free),
        }
    });
    views.collect()
}

/// One line for each reason.
fn held_back(waiting: &[Waiting]) -> Vec<HeldBackView> {
    let mut reasons: BTreeMap<&Wait, (Vec<&Step>, Option<Duration>)> = BTreeMap::new();
    for (step, wait, left) in waiting {
        let (steps, longest) = reasons.entry(wait).or_default();
        steps.push(step);
        *longest = (*longest).max(*left);
    }
    let lines = reasons
        .into_iter()
        .take(STEPS_SHOWN)
        .filter_map(|(wait, (steps, left))| {
            let waiting_for = match wait {
                Wait::Grace => "the end of the grace period: a server that restarts costs no copies".to_owned(),
                Wait::Calm => {
                    "ten seconds in which no volume server comes or goes, and a filer that tells the policies"
                        .to_owned()
                }
                Wait::Failed { why, .. } => format!("the next try; the last one failed ({why})"),
            };
            held(&steps, waiting_for, left)
        });
    lines.collect()
}

fn held(steps: &[&Step], waiting_for: String, left: Option<Duration>) -> Option<HeldBackView> {
    (!steps.is_empty()).then(|| HeldBackView {
        what: first(steps, 1).join(", "),
        waiting_for,
        until_ms: left.map(|left| u64::try_from(left.as_millis()).unwrap_or(u64::MAX)),
    })
}

/// One failure is usual while servers come and go.
fn failing(waiting: &[Waiting]) -> Option<TroubleView> {
    let mut repeated = waiting.iter().filter_map(|(step, wait, _)| match wait {
        Wait::Failed { why, is_repeated: true } => Some((step, why)),
        Wait::Failed { .. } | Wait::Grace | Wait::Calm => None,
    });
    let (step, why) = repeated.next()?;
    Some(TroubleView {
        code: "repairs.failing".to_owned(),
        severity: SeverityView::Warning,
        problem: format!(
            "{} repairs fail again and again, for example `{step}`: {why}",
            1 + repeated.count()
        ),
        repair:
            "see the logs of these servers; each is tried again within ten minutes, or now by `quorate storage repair`"
                .to_owned(),
    })
}

fn shown(trouble: &Trouble) -> TroubleView {
    let mut lines = first(&trouble.steps, STEPS_SHOWN);
    lines.extend(Some(trouble.remedy.clone()).filter(|remedy| !remedy.is_empty()));
    TroubleView {
        code: trouble.code.to_owned(),
        severity: trouble.severity.into(),
        problem: trouble.problem.clone(),
        repair: lines.join("; "),
    }
}

fn small(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
