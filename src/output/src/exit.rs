//! The exit codes of all commands.

use std::process::ExitCode;

/// The outcome of a command. Documented in `quorate --help`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// Done, or healthy.
    Ok,
    /// Failed.
    Failure,
    /// The command line or a configuration file is wrong.
    Usage,
    /// No supervisor could be reached.
    Unreachable,
    /// The cluster refused, or is blocked.
    Refused,
    /// The supervisors responded, but the tier is not healthy (`status`, `doctor`).
    Degraded,
    /// The supervisors have no quorum.
    NoQuorum,
}

/// The table of exit codes as shown by `--help`.
pub const EXIT_CODES: &str = "\
Exit codes:
  0  done; for status and doctor: healthy
  1  failed
  2  the command line or a configuration file is wrong
  3  no supervisor could be reached
  4  refused by the cluster, or the cluster is blocked
  5  answered, but degraded or paused (status, doctor)
  6  no quorum of supervisors: no failover is possible; writes go on while the primary lives";

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(match exit {
            Exit::Ok => 0,
            Exit::Failure => 1,
            Exit::Usage => 2,
            Exit::Unreachable => 3,
            Exit::Refused => 4,
            Exit::Degraded => 5,
            Exit::NoQuorum => 6,
        })
    }
}
