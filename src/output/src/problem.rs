//! An error with a remedy and an exit code.

use crate::Exit;

/// A failure with its remedy and exit code. It is passed inside `anyhow::Error`.
#[derive(Debug, thiserror::Error)]
#[error("{what}")]
pub struct Problem {
    /// The description of the failure, which names the affected component or file.
    pub what: String,
    /// The next step for the user.
    pub remedy: String,
    /// The exit code.
    pub exit: Exit,
    #[source]
    source: Option<anyhow::Error>,
}

impl Problem {
    /// A plain failure.
    pub fn new(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            remedy: remedy.into(),
            exit: Exit::Failure,
            source: None,
        }
    }

    /// The command line or a file given by the user is wrong.
    pub fn usage(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(what, remedy).exiting(Exit::Usage)
    }

    /// Sets the exit code.
    pub const fn exiting(mut self, exit: Exit) -> Self {
        self.exit = exit;
        self
    }

    /// Sets the cause.
    pub fn because(mut self, source: impl Into<anyhow::Error>) -> Self {
        self.source = Some(source.into());
        self
    }
}

/// The exit code of an error: that of the outermost [`Problem`] in its chain.
pub fn exit_of(error: &anyhow::Error) -> Exit {
    error
        .chain()
        .find_map(|cause| cause.downcast_ref::<Problem>())
        .map_or(Exit::Failure, |problem| problem.exit)
}

/// The remedies along the chain, outermost first.
pub(crate) fn remedies(error: &anyhow::Error) -> Vec<&str> {
    error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<Problem>())
        .map(|problem| problem.remedy.as_str())
        .filter(|remedy| !remedy.is_empty())
        .collect()
}
