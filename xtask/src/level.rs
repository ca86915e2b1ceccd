//! The three levels of the gate. Each contains the one before.

use std::time::Duration;

/// How much is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// Format, lints and the tests that need no server.
    Check,
    /// The simulation, and each engine on real servers.
    Test,
    /// Everything, with an optimised program and fresh seeds.
    Verify,
}

impl Level {
    pub(crate) fn parse(word: &str) -> Option<Self> {
        [Self::Check, Self::Test, Self::Verify]
            .into_iter()
            .find(|level| level.name() == word)
    }

    /// Its make target.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Check => "check",
            Self::Test => "test",
            Self::Verify => "verify",
        }
    }

    /// Limit for one test. It leaves a test the time to report its own failed wait, also after a repeated set-up.
    pub(crate) const fn test_timeout(self) -> Duration {
        Duration::from_mins(match self {
            Self::Check => 3,
            Self::Test => 10,
            Self::Verify => 20,
        })
    }
}
