//! What happens in a round, decided by a seed.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use quorate_testkit::Rng;

/// What a round is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A server is killed.
    Crash,
    /// An agent is killed, and its server with it.
    Agent,
    /// Agent and server stand still together.
    Freeze,
    /// A machine loses power: server, agent and one supervisor.
    PowerCut,
    /// A node's disk is full for some seconds.
    DiskFull,
    /// `FLUSH TABLES WITH READ LOCK` on the primary.
    Lock,
    /// A backup holds `BACKUP STAGE BLOCK_COMMIT` on the primary.
    Backup,
    /// A server is killed amid table definitions.
    Ddl,
    /// MEMORY tables are read after their replica restarted.
    Memory,
    /// Reports over `ro` with temporary tables and ANALYZE.
    Report,
    /// The primary is killed under an open transaction with many rows.
    LongTransaction,
    /// The primary is killed right after a large UPDATE without a key.
    Update,
    /// Components are restarted gracefully, in any sequence.
    Restart,
    /// Two failures shortly one after the other.
    Double,
    /// Switchovers, and a failure among them.
    Switchover,
    /// A failure while automatic action is paused, then `resume`.
    Pause,
    /// DNS stops answering, and the cluster must recover from a failure without it.
    Dns,
    /// Commits that wait for a replica are cancelled with `KILL QUERY`, then the primary is lost.
    Cancel,
}

/// Kinds that cost a node or the writes in every round, with the reason. A run skips them unless they are selected.
pub const LATER: &[(Kind, &str)] = &[];

/// A node, by its place when the fault begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Place {
    /// The one that leads.
    Primary,
    /// The others, by name, from 0.
    Replica(u8),
}

/// One thing that goes wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// SIGKILL for a server.
    KillServer(Place),
    /// SIGKILL for an agent.
    KillAgent(Place),
    /// SIGKILL for a supervisor, `s1` to `s3`.
    KillSupervisor(u8),
    /// SIGSTOP for agent and server, and SIGCONT after that long.
    Freeze(Place, Duration),
    /// SIGKILL for agent, server and a supervisor.
    PowerCut(Place, u8),
    /// The disk is full that long.
    FillDisk(Place, Duration),
    /// A global read lock on the primary, requested behind a running statement.
    ReadLock {
        /// How long it is held.
        held: Duration,
        /// How long it must wait for.
        behind: Duration,
    },
    /// `BACKUP STAGE BLOCK_COMMIT` on the primary that long.
    BackupStage(Duration),
    /// Tables are altered that long, and go on being altered while the server is killed.
    KillAmidDefinitions(Place, Duration),
    /// A MEMORY table is filled, so many replicas restart one after the other, and each is read.
    ReadMemoryTables(u8),
    /// This many reports over `ro`.
    Reports(u8),
    /// The primary is killed under a transaction that has been open that long.
    KillAmidTransaction(Duration),
    /// An UPDATE of so many rows without a key, then the primary is killed.
    KillAfterUpdate(u32),
    /// `quorate lab restart` for a component, `m1`, `s2`, `r1`.
    Restart(String),
    /// `quorate switchover`.
    Switchover,
    /// `quorate pause`, a killed server, and `quorate resume` after that long.
    KillWhilePaused(Place, Duration),
    /// The DNS server drops all queries.
    StopDns,
    /// DNS returns, but only after the cluster is healthy and takes writes.
    RestoreDns,
    /// This many rounds of `KILL QUERY` while the replicas are frozen; then they restart, and the primary is lost.
    CancelCommits(u64),
}

/// A fault and how long after the one before it begins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Step {
    /// After the last step has begun and, unless it is a freeze, ended.
    pub after: Duration,
    /// What happens.
    pub fault: Fault,
}

/// The kind of a round among `kinds`, and its steps. The steps depend on seed and kind only, so a round can be repeated alone.
#[must_use]
pub fn draw(seed: u64, kinds: &[Kind]) -> Option<(Kind, Vec<Step>)> {
    let kind = *kinds.get(Rng::new(seed).index(kinds.len()))?;
    // A stream of its own: how many kinds there are to choose from must not change the steps.
    let mut rng = Rng::new(seed ^ 0x5DEE_CE66_D1CE_4E5B);
    Some((kind, steps(kind, &mut rng)))
}

fn steps(kind: Kind, rng: &mut Rng) -> Vec<Step> {
    let one = |fault| vec![step(Duration::ZERO, fault)];
    match kind {
        Kind::Crash => one(Fault::KillServer(place(rng))),
        Kind::Agent => one(Fault::KillAgent(place(rng))),
        Kind::Freeze => one(Fault::Freeze(place(rng), millis(rng, 1_000, 8_000))),
        Kind::PowerCut => one(Fault::PowerCut(place(rng), supervisor(rng))),
        Kind::DiskFull => one(Fault::FillDisk(place(rng), millis(rng, 4_000, 12_000))),
        Kind::Lock => one(Fault::ReadLock {
            // Both together stay below the longest pause that writes may have: this one is the client's own.
            held: millis(rng, 1_000, 3_000),
            behind: if rng.chance(400) {
                millis(rng, 500, 1_500)
            } else {
                Duration::ZERO
            },
        }),
        Kind::Backup => one(Fault::BackupStage(millis(rng, 1_000, 4_000))),
        Kind::Ddl => one(Fault::KillAmidDefinitions(place(rng), millis(rng, 200, 2_000))),
        Kind::Memory => one(Fault::ReadMemoryTables(if rng.chance(500) { 2 } else { 1 })),
        Kind::Report => one(Fault::Reports(if rng.chance(500) { 3 } else { 1 })),
        Kind::LongTransaction => one(Fault::KillAmidTransaction(millis(rng, 500, 4_000))),
        Kind::Update => one(Fault::KillAfterUpdate(
            u32::try_from(rng.range(2, 20)).unwrap_or(2) * 1_000,
        )),
        Kind::Restart => (0..rng.range(2, 4))
            .map(|_| step(millis(rng, 0, 2_000), Fault::Restart(part(rng))))
            .collect(),
        Kind::Double => vec![step(Duration::ZERO, hit(rng)), step(millis(rng, 50, 4_000), hit(rng))],
        Kind::Switchover => switchovers(rng),
        Kind::Pause => one(Fault::KillWhilePaused(place(rng), millis(rng, 1_000, 3_000))),
        Kind::Dns => dns_outage(rng),
        Kind::Cancel => one(Fault::CancelCommits(rng.range(2, 6))),
    }
}

fn dns_outage(rng: &mut Rng) -> Vec<Step> {
    let failure = match rng.below(3) {
        0 => Fault::KillServer(Place::Primary),
        1 => Fault::KillAgent(place(rng)),
        _ => Fault::PowerCut(place(rng), supervisor(rng)),
    };
    let mut steps = vec![
        step(Duration::ZERO, Fault::StopDns),
        step(millis(rng, 0, 4_000), failure),
    ];
    if rng.chance(500) {
        steps.push(step(millis(rng, 0, 4_000), Fault::Restart(part(rng))));
    }
    steps.push(step(Duration::ZERO, Fault::RestoreDns));
    steps
}

fn switchovers(rng: &mut Rng) -> Vec<Step> {
    let count = rng.range(1, 3);
    let mut steps: Vec<Step> = (0..count)
        .map(|_| step(millis(rng, 0, 2_000), Fault::Switchover))
        .collect();
    if rng.chance(500) {
        let fault = if rng.chance(500) {
            Fault::KillSupervisor(supervisor(rng))
        } else {
            Fault::KillServer(place(rng))
        };
        let at = rng.index(steps.len() + 1);
        steps.insert(at, step(millis(rng, 0, 1_000), fault));
    }
    steps
}

const fn step(after: Duration, fault: Fault) -> Step {
    Step { after, fault }
}

/// The primary in two of three cases.
fn place(rng: &mut Rng) -> Place {
    match rng.below(6) {
        0 => Place::Replica(0),
        1 => Place::Replica(1),
        _ => Place::Primary,
    }
}

fn hit(rng: &mut Rng) -> Fault {
    match rng.below(4) {
        0 => Fault::KillAgent(place(rng)),
        1 => Fault::Freeze(place(rng), millis(rng, 1_000, 5_000)),
        2 => Fault::PowerCut(place(rng), supervisor(rng)),
        _ => Fault::KillServer(place(rng)),
    }
}

fn supervisor(rng: &mut Rng) -> u8 {
    u8::try_from(rng.range(1, 3)).unwrap_or(1)
}

fn part(rng: &mut Rng) -> String {
    const PARTS: [&str; 7] = ["m1", "m2", "m3", "s1", "s2", "s3", "r1"];
    PARTS.get(rng.index(PARTS.len())).copied().unwrap_or("m1").to_owned()
}

fn millis(rng: &mut Rng, low: u64, high: u64) -> Duration {
    Duration::from_millis(rng.range(low, high))
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value()
            .map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Primary => f.write_str("primary"),
            Self::Replica(nth) => write!(f, "replica {nth}"),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KillServer(place) => write!(f, "kill server of {place}"),
            Self::KillAgent(place) => write!(f, "kill agent of {place}"),
            Self::KillSupervisor(nth) => write!(f, "kill s{nth}"),
            Self::Freeze(place, span) => write!(f, "freeze {place} for {span:?}"),
            Self::PowerCut(place, nth) => write!(f, "power cut of {place} and s{nth}"),
            Self::FillDisk(place, span) => write!(f, "disk of {place} full for {span:?}"),
            Self::ReadLock { held, behind } => write!(f, "read lock for {held:?}, behind a statement of {behind:?}"),
            Self::BackupStage(span) => write!(f, "BLOCK_COMMIT for {span:?}"),
            Self::KillAmidDefinitions(place, span) => write!(f, "kill server of {place} after {span:?} of ALTER TABLE"),
            Self::ReadMemoryTables(count) => write!(f, "read MEMORY tables after restarts of {count} replica(s)"),
            Self::Reports(count) => write!(f, "{count} report(s) over ro"),
            Self::KillAmidTransaction(span) => write!(f, "kill primary under a transaction of {span:?}"),
            Self::KillAfterUpdate(rows) => write!(f, "kill primary after an UPDATE of {rows} rows without a key"),
            Self::Restart(part) => write!(f, "restart {part}"),
            Self::Switchover => f.write_str("switchover"),
            Self::KillWhilePaused(place, span) => write!(f, "kill server of {place} while paused for {span:?}"),
            Self::StopDns => f.write_str("stop DNS"),
            Self::RestoreDns => f.write_str("restore DNS after recovery"),
            Self::CancelCommits(times) => write!(f, "cancel waiting commits {times} times and lose the primary"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_can_be_repeated_with_its_kind_alone() {
        let all = Kind::value_variants();
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..400 {
            let (kind, steps) = draw(seed, all).unwrap();
            assert!(!steps.is_empty());
            assert_eq!(draw(seed, &[kind]).unwrap(), (kind, steps), "seed {seed}");
            seen.insert(kind);
        }
        assert_eq!(seen.len(), all.len(), "a kind is never drawn");
        assert_eq!(draw(1, &[]), None);
    }
}
