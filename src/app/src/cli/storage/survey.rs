//! `storage check`: what is wrong with the copies of volumes.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use clap::Args;
use futures_util::future::join_all;
use quorate_api::clock::Clock;
use quorate_model::Severity;
use quorate_model::seaweedfs::{Examination, Policies, Step, Topology, Trouble};
use quorate_planner::seaweedfs::{
    Check, Compared, Depth, Limits, Scrub, differ, disks, duration, examine, hangs, masters, new_leader, scripts,
};
use quorate_seaweedfs::Client;
use serde_json::json;

use super::target::{Target, topology};
use crate::cli::time;
use crate::output::{Console, Exit};

/// Pings that a server must miss to count as one that hangs: two seconds.
const PINGS: u32 = 8;
/// Troubles' steps that are shown.
const SHOWN_MAX: usize = 10;
/// What a copy without a limit is taken to reach, in MiB a second: a network of 1 Gbit/s.
const ASSUMED_MIB: u64 = 100;

/// How closely to look.
#[derive(Debug, Args)]
pub(super) struct CheckOptions {
    #[command(flatten)]
    pub(super) target: Target,
    /// Have every object read and compared with its checksum
    #[arg(long)]
    scrub: bool,
    /// Most that one server copies or reads, in MiB a second, unless a bucket's policy has a rate; 0: as fast as the disks are
    #[arg(long, value_name = "MIB", default_value_t = 0)]
    rate: u32,
}

/// One look.
#[derive(Debug)]
pub(super) struct Seen {
    /// Without servers that hang.
    pub(super) topology: Topology,
    pub(super) found: Examination,
    policies: Policies,
    limits: Limits,
}

/// Looks, as often as wanted.
#[derive(Debug)]
pub(super) struct Survey {
    pub(super) client: Client,
    pub(super) scrub: Scrub,
    console: Console,
    options: CheckOptions,
}

/// Says what is wrong.
pub(super) async fn check(console: Console, options: CheckOptions) -> anyhow::Result<Exit> {
    Survey::new(console, options).look().await?.report(console)
}

impl Survey {
    pub(super) fn new(console: Console, options: CheckOptions) -> Self {
        Self {
            client: options.target.client(),
            scrub: Scrub::default(),
            console,
            options,
        }
    }

    pub(super) async fn look(&mut self) -> anyhow::Result<Seen> {
        let mut topology = topology(&self.client).await?;
        let (servers, silent) = (topology.servers.len(), hanging(&self.client, &topology).await);
        topology.servers.retain(|server, _| !silent.contains(server));
        let mut unchecked = self.check(&topology, Depth::Tail).await;
        unchecked.extend(self.check(&topology, Depth::Objects).await);
        self.scrub.mark(&mut topology);
        let (client, mut compared) = (&self.client, Compared::default());
        let (wishes, room, text) = tokio::join!(client.wishes(), client.disks(&topology), client.scripts());
        let no_room = disks(&mut topology, &room);
        let unlike = client.unlike(&topology, compared.due(&topology, Clock.now())).await;
        let policies = wishes
            .as_ref()
            .map(|wishes| wishes.policies.clone())
            .unwrap_or_default();
        let mut found = examine(&topology, &policies, &compared);
        let warning = |code, problem, remedy: &str| Trouble {
            code,
            severity: Severity::Warning,
            problem,
            remedy: remedy.to_owned(),
            steps: Vec::new(),
        };
        let others = [
            differ(unlike),
            hangs(&silent),
            client.is_warming_up().await.then(new_leader),
            no_room,
            masters(&client.masters_silent().await, client.masters()),
            text.ok().and_then(|text| scripts(&text, servers)),
            unchecked.first().map(|why| {
                warning(
                    "volumes.unchecked",
                    format!("{} copies could not be checked: {why}", unchecked.len()),
                    "repeat the command",
                )
            }),
            wishes.err().map(|error| {
                warning(
                    "filers.unheard",
                    format!("whether buckets have the copies that their policies want is not known: {error}"),
                    "start a filer",
                )
            }),
        ];
        found.troubles.extend(others.into_iter().flatten());
        found.troubles.sort_by_key(|trouble| Reverse(trouble.severity));
        Ok(Seen {
            topology,
            found,
            policies,
            limits: Limits::new(0, self.options.rate),
        })
    }

    /// All servers at once, each one copy after the other. Why some could not be checked.
    async fn check(&mut self, topology: &Topology, depth: Depth) -> Vec<String> {
        let mut due = self.scrub.due(topology, depth, Clock.now());
        due.retain(|check| depth == Depth::Tail || self.options.scrub || check.is_urgent);
        let rate = u64::from(self.options.rate) << 20;
        let of_server = async |server: &String| {
            let own: Vec<&Check> = due.iter().filter(|check| check.at == *server).collect();
            let mut found = Vec::new();
            for check in &own {
                let damage = match depth {
                    Depth::Tail => self.client.check_tail(topology, check.volume, server).await,
                    Depth::Objects => {
                        self.console.remark(format_args!(
                            "reading volume {} at {server} ({} of {})",
                            check.volume,
                            found.len() + 1,
                            own.len()
                        ));
                        self.client.check_objects(topology, check.volume, server, rate).await
                    }
                };
                found.push((Check::clone(check), damage));
            }
            found
        };
        let mut unchecked = Vec::new();
        for (check, damage) in join_all(topology.servers.keys().map(of_server))
            .await
            .into_iter()
            .flatten()
        {
            match damage {
                Ok(damage) => self.scrub.note(check, damage, Clock.now()),
                Err(error) => unchecked.push(error.to_string()),
            }
        }
        unchecked
    }
}

/// Volume servers that hang: the masters take them for healthy for more than a minute.
async fn hanging(client: &Client, topology: &Topology) -> BTreeSet<String> {
    let mut silent = client.silent(topology).await;
    for _ in 1..PINGS {
        if silent.is_empty() {
            break;
        }
        let again = client.silent(topology).await;
        silent.retain(|server| again.contains(server));
    }
    silent
}

/// How long these steps take in seconds, and the same in words.
pub(super) fn estimate(steps: &[&Step], rate: impl Fn(&Step) -> u64) -> (u64, String) {
    let takes = duration(steps, |step| {
        Some(rate(step)).filter(|rate| *rate > 0).unwrap_or(ASSUMED_MIB << 20)
    });
    let bytes = quorate_model::Bytes(steps.iter().map(|step| step.bytes()).sum());
    let mut words = format!(
        "{bytes} to copy, for about {}",
        time::span(u64::try_from(takes.as_millis()).unwrap_or(u64::MAX))
    );
    if steps.iter().any(|step| rate(step) == 0) {
        words = format!("{words} if a server copies {ASSUMED_MIB} MiB a second");
    }
    (takes.as_secs(), words)
}

impl Seen {
    pub(super) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.found.troubles.iter().flat_map(|trouble| &trouble.steps)
    }

    /// Most that a step copies, in bytes a second.
    pub(super) fn rate(&self, step: &Step) -> u64 {
        self.limits.of(step, &self.topology, &self.policies).bytes_per_second
    }

    /// Prints it, and says how the command ends.
    pub(super) fn report(&self, console: Console) -> anyhow::Result<Exit> {
        let (topology, found) = (&self.topology, &self.found);
        let (seconds, in_words) = estimate(&self.steps().collect::<Vec<_>>(), |step| self.rate(step));
        let is_bad = found
            .troubles
            .iter()
            .any(|trouble| trouble.severity >= Severity::Warning);
        let exit = if is_bad { Exit::Degraded } else { Exit::Ok };
        if console.json {
            let trouble = |trouble: &Trouble| {
                json!({
                    "code": trouble.code,
                    "severity": trouble.severity,
                    "problem": trouble.problem,
                    "remedy": trouble.remedy,
                    "steps": trouble.steps.iter().map(ToString::to_string).collect::<Vec<_>>(),
                })
            };
            console.document(&json!({
                "servers": topology.servers.len(),
                "volumes": found.volumes,
                "complete": found.complete,
                "troubles": found.troubles.iter().map(trouble).collect::<Vec<_>>(),
                "repair_s": seconds,
            }))?;
            return Ok(exit);
        }
        console.line(format_args!(
            "{} volume servers; {} of {} volumes have all their copies",
            topology.servers.len(),
            found.complete,
            found.volumes
        ));
        for trouble in &found.troubles {
            console.line(format_args!("{} ({})", trouble.problem, trouble.code));
            trouble
                .steps
                .iter()
                .take(SHOWN_MAX)
                .for_each(|step| console.line(format_args!("  {step}")));
            if let Some(more @ 1..) = trouble.steps.len().checked_sub(SHOWN_MAX) {
                console.line(format_args!("  and {more} more such steps"));
            }
            if !trouble.remedy.is_empty() {
                console.line(format_args!("  {}", trouble.remedy));
            }
        }
        if self.steps().any(|step| step.bytes() > 0) {
            console.line(in_words);
        }
        Ok(exit)
    }
}
