//! The error for an operator's request that cannot be executed now.

/// Why a request was refused, and the next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// The reason.
    pub why: String,
    /// What to do next.
    pub hint: String,
}
