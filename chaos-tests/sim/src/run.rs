//! Runs one seed of one engine.

use std::fmt;

use clap::ValueEnum;

use crate::{mariadb, redis, seaweedfs};

/// A simulated engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Engine {
    /// MariaDB.
    Mariadb,
    /// Redis Cluster.
    Redis,
    /// SeaweedFS.
    Seaweedfs,
}

/// A broken invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Breach {
    /// Its name, such as `I5` or `lost-write`.
    pub invariant: &'static str,
    /// A description of the violation.
    pub what: String,
    /// Its time, in microseconds since the start of the run.
    pub at: u64,
}

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// Its seed.
    pub seed: u64,
    /// The first broken invariant.
    pub breach: Option<Breach>,
    /// A hash of the whole run. Equal seeds give equal hashes.
    pub hash: u64,
    /// The number of events.
    pub events: u64,
    /// Its length in microseconds of virtual time.
    pub span: u64,
    /// MariaDB epochs, Redis promotions, or SeaweedFS repair steps.
    pub repairs: u64,
    /// Acknowledged writes.
    pub acknowledged_writes: usize,
    /// The log, if it was requested.
    pub lines: Vec<String>,
}

impl Engine {
    /// All engines.
    pub const ALL: [Self; 3] = [Self::Mariadb, Self::Redis, Self::Seaweedfs];

    /// Runs the random faults of a seed.
    #[must_use]
    pub fn run(self, seed: u64, trace: bool) -> Outcome {
        match self {
            Self::Mariadb => mariadb::run(seed, None, trace),
            Self::Redis => redis::run(seed, None, trace),
            Self::Seaweedfs => seaweedfs::run(seed, None, trace),
        }
    }

    /// The command that repeats a seed.
    #[must_use]
    pub fn repeat_command(self, seed: u64) -> String {
        format!("cargo run -p quorate-sim -- --engine {self} --seed {seed} --trace")
    }
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Mariadb => "mariadb",
            Self::Redis => "redis",
            Self::Seaweedfs => "seaweedfs",
        })
    }
}
