//! Submits proposals to Raft.

use std::time::Duration;

use quorate_model::Command;
use quorate_raft::{Node, ProposeError, Role};
use tokio::time::sleep;
use tracing::warn;

use super::ProposalOutcome;
use crate::metric;

/// Pause before a proposal whose outcome is unknown is repeated under its key.
const REPEAT_PAUSE: Duration = Duration::from_millis(50);

/// Proposes until the outcome is known or the term ends. Retries are safe, because the state machine deduplicates by
/// key.
pub(crate) async fn commit(node: &Node, term: u64, command: &Command) -> ProposalOutcome {
    // The `next` feature simulates a later release for upgrade tests; `news` is a field that only it writes.
    #[cfg(feature = "next")]
    let command = &Command {
        news: (node.state().format >= quorate_model::FORMAT).then(|| "of the next version".to_owned()),
        ..command.clone()
    };
    #[cfg(debug_assertions)]
    failpoint_before_open(node, term, command).await;
    let outcome = loop {
        // The command was planned on this term's state, and must not enter the log in a later one.
        if !leads(node, term) {
            break ProposalOutcome::Unknown("leadership has ended".to_owned());
        }
        match node.propose(command).await {
            Ok((_, reply)) => break ProposalOutcome::Replied(reply),
            Err(error @ (ProposeError::NotReady | ProposeError::TooLarge { .. } | ProposeError::Encode(_))) => {
                break ProposalOutcome::NotProposed(error.to_string());
            }
            // Even "not the leader" may come after the entry was appended, when leadership is lost in between.
            Err(error) if !leads(node, term) => break ProposalOutcome::Unknown(error.to_string()),
            Err(error) => {
                warn!(%error, key = %command.key, "a Raft proposal timed out; retrying");
                sleep(REPEAT_PAUSE).await;
            }
        }
    };
    metric::proposal(&outcome);
    outcome
}

/// Whether this node is the Raft leader in `term`.
pub(crate) fn leads(node: &Node, term: u64) -> bool {
    let now = *node.leadership().borrow();
    now.role == Role::Leader && now.term == term
}

/// For tests, and absent from release builds: holds back the opening of an epoch while the file named by
/// `QUORATE_FAILPOINT_BEFORE_OPEN` exists.
#[cfg(debug_assertions)]
async fn failpoint_before_open(node: &Node, term: u64, command: &Command) {
    if matches!(command.change, quorate_model::Change::Open { .. })
        && let Some(file) = std::env::var_os("QUORATE_FAILPOINT_BEFORE_OPEN")
    {
        while std::path::Path::new(&file).exists() && leads(node, term) {
            sleep(REPEAT_PAUSE).await;
        }
    }
}
