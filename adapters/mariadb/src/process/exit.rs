//! The exit status of the server process.

use std::fmt;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use quorate_model::mariadb::{ExitKind, ExitReason};

/// How a server ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exit {
    /// The exit code, unless a signal killed the process.
    pub code: Option<i32>,
    /// The signal that killed it.
    pub signal: Option<i32>,
}

impl Exit {
    /// The exit as it is reported to the supervisors.
    #[must_use]
    pub fn reason(self) -> ExitReason {
        let kind = match (self.signal, self.code) {
            (None, Some(0)) => ExitKind::Shutdown,
            _ => ExitKind::Other,
        };
        ExitReason::new(kind, self.to_string())
    }
}

impl From<ExitStatus> for Exit {
    fn from(status: ExitStatus) -> Self {
        Self {
            code: status.code(),
            signal: status.signal(),
        }
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.signal, self.code) {
            (Some(signal), _) => write!(f, "killed by signal {signal}"),
            (None, Some(code)) => write!(f, "left with code {code}"),
            (None, None) => f.write_str("gone; another process reaped it"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exit_code_zero_is_a_shutdown() {
        let exit = Exit {
            code: Some(0),
            signal: None,
        };
        assert_eq!(exit.reason().code, ExitKind::Shutdown);
        assert_eq!(Exit { code: Some(1), ..exit }.reason().code, ExitKind::Other);
    }
}
