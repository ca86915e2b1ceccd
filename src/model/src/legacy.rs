//! Text that releases up to 419b4bb8 use as protocol: on the wire, in the Raft log and on disk.
//!
//! **The literals here are frozen.** This module translates between them and typed codes, so that messages elsewhere can be
//! reworded without breaking mixed versions or a rollback.

#[cfg(test)]
mod tests;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::NodeId;
use crate::mariadb::{EvidenceCode, ExitKind, ExitReason, ReplicationError, StepError, StuckCode, StuckReason};

const SHUTDOWN: &str = "left with code 0";
const DATA_MISSING: &str = "its data files are gone";
const APPLIER_STOPPED: &str = "somebody stopped its applier";
const LOG_DAMAGED: &str = "rebuild";
const NOT_PROMOTED: &str = "not ready under epoch";
const SOURCE_UNREACHABLE: &str = "cannot connect";
const PRIMARY_UNREACHABLE: &str = "no router can connect to";
const CANDIDATE_UNREACHABLE: &str = "no stream from the candidate";

/// Distinguishes a stalled replica from a connection limit in an agent's `busy` refusal.
pub const REPLICA_STALLED: &str = "this replica does not answer, or its disk takes no writes";

/// A mark on a data directory whose tables may hold commits that its binlog lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataMark {
    /// The server kept committing after binlog rotation failed.
    UnloggedCommits,
    /// The binlog was truncated, and the storage engine has not been checked against it.
    UnverifiedTruncation,
}

impl DataMark {
    /// The form in which the mark is stored.
    #[must_use]
    pub const fn encode(self) -> &'static str {
        match self {
            Self::UnloggedCommits => "has commits that its binlog lacks: it could not begin the next file of it",
            Self::UnverifiedTruncation => {
                "may have a commit in its tables that nobody acknowledged: that is being looked at"
            }
        }
    }

    /// Reads a stored mark. None for other kinds of divergence.
    #[must_use]
    pub fn decode(stored: &str) -> Option<Self> {
        [Self::UnloggedCommits, Self::UnverifiedTruncation]
            .into_iter()
            .find(|mark| mark.encode() == stored)
    }
}

/// The wire form of a [`StuckReason`], the reason why an agent cannot execute its order. Older peers read and write
/// only `why`.
#[derive(Serialize, Deserialize)]
struct StuckFields {
    why: String,
    code: Option<StuckCode>,
    /// The message, if `why` had to differ from it.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    step_error: Option<StepError>,
}

/// The wire form of an [`ExitReason`]. Older peers read and write only `exit`.
#[derive(Serialize, Deserialize)]
struct ExitFields {
    exit: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<ExitKind>,
    /// The message, if `exit` had to differ from it.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
}

fn stuck_code(text: &str) -> StuckCode {
    if text.starts_with(APPLIER_STOPPED) {
        StuckCode::ApplierStopped
    } else if text.contains(LOG_DAMAGED) {
        StuckCode::LogDamaged
    } else if text.contains(NOT_PROMOTED) {
        StuckCode::NotPromoted
    } else if text.starts_with(SOURCE_UNREACHABLE) {
        StuckCode::SourceUnreachable
    } else {
        StuckCode::Other
    }
}

pub(crate) fn serialize_stuck<S: Serializer>(reason: &StuckReason, serializer: S) -> Result<S::Ok, S::Error> {
    let marker = match reason.code {
        StuckCode::ApplierStopped => Some(APPLIER_STOPPED),
        StuckCode::LogDamaged => Some(LOG_DAMAGED),
        StuckCode::NotPromoted => Some(NOT_PROMOTED),
        StuckCode::SourceUnreachable => Some(SOURCE_UNREACHABLE),
        StuckCode::AccessDenied | StuckCode::Rewound | StuckCode::Other => None,
    };
    let missing = marker.filter(|_| stuck_code(&reason.text) != reason.code);
    let fields = StuckFields {
        why: missing.map_or_else(|| reason.text.clone(), |marker| format!("{marker}: {reason}")),
        code: Some(reason.code),
        message: missing.map(|_| reason.text.clone()),
        step_error: reason.step_error,
    };
    fields.serialize(serializer)
}

pub(crate) fn deserialize_stuck<'de, D: Deserializer<'de>>(deserializer: D) -> Result<StuckReason, D::Error> {
    let fields = StuckFields::deserialize(deserializer)?;
    Ok(StuckReason {
        code: fields.code.unwrap_or_else(|| stuck_code(&fields.why)),
        text: fields.message.unwrap_or(fields.why),
        step_error: fields.step_error,
    })
}

fn exit_kind(text: &str) -> ExitKind {
    if text == SHUTDOWN {
        ExitKind::Shutdown
    } else if text.contains(DATA_MISSING) {
        ExitKind::DataMissing
    } else {
        ExitKind::Other
    }
}

pub(crate) fn serialize_exit<S: Serializer>(reason: &Option<ExitReason>, serializer: S) -> Result<S::Ok, S::Error> {
    let reason = reason.as_ref();
    let exit = reason.map(|reason| match reason.code {
        ExitKind::Shutdown => SHUTDOWN.to_owned(),
        ExitKind::DataMissing if !reason.text.contains(DATA_MISSING) => format!("{DATA_MISSING}: {reason}"),
        ExitKind::DataMissing | ExitKind::Other => reason.text.clone(),
    });
    let code = reason.map(|reason| reason.code);
    let message = reason
        .map(|reason| &reason.text)
        .filter(|text| Some(*text) != exit.as_ref())
        .cloned();
    ExitFields { exit, code, message }.serialize(serializer)
}

pub(crate) fn deserialize_exit<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<ExitReason>, D::Error> {
    let ExitFields { exit, code, message } = ExitFields::deserialize(deserializer)?;
    Ok(exit.map(|exit| {
        let code = code.unwrap_or_else(|| exit_kind(&exit));
        ExitReason::new(code, message.unwrap_or(exit))
    }))
}

const fn evidence_prefix(code: EvidenceCode) -> &'static str {
    match code {
        EvidenceCode::PrimaryUnreachable => PRIMARY_UNREACHABLE,
        EvidenceCode::CandidateUnreachable => CANDIDATE_UNREACHABLE,
    }
}

/// `text` in the form in which older supervisors recognise `code`, in evidence or in the cause of a switchover.
#[must_use]
pub fn evidence_text(code: EvidenceCode, text: String) -> String {
    let prefix = evidence_prefix(code);
    if text.starts_with(prefix) {
        text
    } else {
        format!("{prefix} node: {text}")
    }
}

pub(crate) fn evidence_code(text: &str) -> Option<EvidenceCode> {
    [EvidenceCode::PrimaryUnreachable, EvidenceCode::CandidateUnreachable]
        .into_iter()
        .find(|code| text.starts_with(evidence_prefix(*code)))
}

/// The node of a registration or a cancelled rebuild, for events written before log format 3.
#[must_use]
pub fn event_node(kind: &str, text: &str) -> Option<NodeId> {
    let (node, _) = match kind {
        "node_registered" => text.split_once(" has data directory")?,
        "rebuild_cancelled" => text.strip_prefix("rebuild of ")?.split_once(" called off")?,
        _ => return None,
    };
    Some(NodeId::new(node))
}

/// Whether an event's text names a node. Log format 3 stores the node only for MariaDB events that are about exactly
/// one, and earlier formats never do.
pub(crate) fn event_names(text: &str, node: &str) -> bool {
    let mut words = text.split(|it: char| !it.is_alphanumeric() && it != '-');
    words.any(|word| word == node)
}

pub(crate) fn event_is_warning(kind: &str, text: &str) -> bool {
    match kind {
        "begin" => !text.contains("begins: switchover") && !text.contains("begins: first primary"),
        "protection" => text.contains("without"),
        _ => matches!(kind, "rebuild_began" | "paused"),
    }
}

/// Reads a replication error from its wire form: the server's message, then `(error N)`.
#[must_use]
pub fn replication_error(text: &str) -> ReplicationError {
    ReplicationError {
        number: error_number(text),
        text: text.to_owned(),
    }
}

/// [`ReplicationError::brief`] for a stuck or exit reason, whose message may embed a replication error.
#[must_use]
pub fn brief_reason(text: &str) -> String {
    replication_error(text).brief()
}

impl Serialize for ReplicationError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.number.filter(|number| error_number(&self.text) != Some(*number)) {
            Some(missing) => serializer.collect_str(&format_args!("{self} (error {missing})")),
            None => serializer.serialize_str(&self.text),
        }
    }
}

impl<'de> Deserialize<'de> for ReplicationError {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| replication_error(&text))
    }
}

/// The last error number in a message. An earlier one may be part of a quoted statement.
fn error_number(error: &str) -> Option<u32> {
    error.rmatch_indices("error ").find_map(|(at, word)| {
        let rest = &error[at + word.len()..];
        let end = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        rest[..end].parse().ok()
    })
}

/// Whether a step of a Redis incident records a promotion.
#[must_use]
pub fn is_redis_promotion(step: &str) -> bool {
    step.contains(" leads with epoch ")
}
