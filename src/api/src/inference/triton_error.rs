//! Maps Triton's errors that have no code of their own to types. Nothing else reads their text.
//!
//! Before release 24.01, Triton's HTTP API answers every failure with 400. Errors within a stream never have a code.

/// An error of Triton itself, as opposed to one that a model returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KnownError {
    /// The request could not be parsed, whatever the model and its version.
    Malformed,
    /// The server does not have the model.
    UnknownModel,
    /// The model's queue is full, or the request timed out in it.
    Overloaded,
    /// The server is stopping, and has not run the request.
    Stopping,
    /// The request continues a sequence that this server does not have. It has not run.
    UnknownSequence,
    /// The model takes only requests that belong to a sequence.
    SequenceRequired,
}

const MESSAGES: [(&str, KnownError); 12] = [
    ("failed to parse the request JSON buffer", KnownError::Malformed),
    ("Unable to parse '", KnownError::Malformed),
    ("unexpected size for input", KnownError::Malformed),
    ("unexpected additional input data for model", KnownError::Malformed),
    ("Request for unknown model: '", KnownError::UnknownModel),
    ("Exceeds maximum queue size", KnownError::Overloaded),
    ("Request timeout expired", KnownError::Overloaded),
    (
        "Server is stopping, scheduler for model has stopped",
        KnownError::Stopping,
    ),
    ("Server not ready", KnownError::Stopping),
    (
        "must specify the START flag on the first request",
        KnownError::UnknownSequence,
    ),
    (
        "must specify a non-zero or non-empty correlation ID",
        KnownError::SequenceRequired,
    ),
    ("must specify a non-zero correlation ID", KnownError::SequenceRequired),
];
/// Precedes the exception of a Python model, which may quote any other error.
const EXCEPTION: &str = "Failed to process the request(s)";

impl KnownError {
    /// The error that a message reports, if it is one of these.
    #[must_use]
    pub fn of(message: &str) -> Option<Self> {
        let (_, error) = MESSAGES.iter().find(|(text, _)| message.contains(text))?;
        (!message.contains(EXCEPTION)).then_some(*error)
    }
}

/// The model instance whose Python worker has died, if a message reports that.
#[must_use]
pub fn dead_worker(message: &str) -> Option<&str> {
    let (before, _) = message
        .split_once("' is not healthy")
        .filter(|(before, _)| before.contains("Stub process '"))
        .or_else(|| message.split_once("', message: Stub process is not healthy"))?;
    Some(before.rsplit_once('\'')?.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dead_worker_is_named_also_within_an_ensemble() {
        for (message, instance) in [
            ("Stub process 'a_0_0' is not healthy.", Some("a_0_0")),
            ("in ensemble 'e', Stub process 'b_0_1' is not healthy.", Some("b_0_1")),
            (
                "for model instance 'a_0', message: Stub process is not healthy.",
                Some("a_0"),
            ),
            ("ValueError: patient 'x' is not healthy", None),
        ] {
            assert_eq!(dead_worker(message), instance);
        }
    }

    #[test]
    fn an_error_that_a_model_quotes_is_the_models_own() {
        let timeout = "[request id: 7] Request timeout expired";
        assert_eq!(KnownError::of(timeout), Some(KnownError::Overloaded));
        assert_eq!(KnownError::of(&format!("{EXCEPTION} for model 'm_0': {timeout}")), None);
        assert_eq!(KnownError::of("CUDA error: an illegal memory access"), None);
    }
}
