//! Decides which commands may run in a read-only transaction on a replica. A command that would create session state
//! there is refused, because that state would be lost when the transaction ends.

use super::multi_statement::{MultiStatementKind, classify_multi_statement};
use super::needs::{Effect, InReadOnlyTransaction};
use super::pins::Pin;
use super::request::ClientCommand;
use super::state::SessionState;
use crate::sql::set::{Target, set_assignments};

/// What to do with a command while such a transaction is open.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ReadOnlyDecision {
    Run,
    /// It ends the transaction and may then write, so the replica's connection is closed first.
    LeaveReplica,
    Refuse(String),
}

pub(crate) fn decide_in_read_only(state: &SessionState, command: &ClientCommand<'_>) -> ReadOnlyDecision {
    let profile = &command.request.profile;
    match profile.in_read_only_transaction {
        InReadOnlyTransaction::End => return ReadOnlyDecision::LeaveReplica,
        InReadOnlyTransaction::Inside | InReadOnlyTransaction::Outside => {}
        InReadOnlyTransaction::MultiStatement => {
            return match classify_multi_statement(command.text(), state.dialect, state.commit_chains) {
                MultiStatementKind::Read => ReadOnlyDecision::Run,
                MultiStatementKind::EndFirst => ReadOnlyDecision::LeaveReplica,
                MultiStatementKind::Mixed => ReadOnlyDecision::Refuse(
                    "several statements in one text run there only if all of them read, or the first one ends the \
                     transaction; send them one by one"
                        .to_owned(),
                ),
            };
        }
    }
    let computes_variable = profile.effect == Effect::Session
        && set_assignments(command.text(), state.dialect)
            .any(|it| matches!(it.target, Target::User(_)) && (!it.literal || it.depends_on_dialect()));
    // Profiling applies to the primary's connection, outside the transaction.
    let pin = profile.pin.filter(|pin| *pin != Pin::Profiling);
    match pin.or_else(|| computes_variable.then_some(Pin::UserVariable)) {
        None => ReadOnlyDecision::Run,
        Some(pin) => ReadOnlyDecision::Refuse(format!(
            "a {pin} made there would be lost with it; begin the transaction without READ ONLY, or with the hint \
             /* quorate route to primary */"
        )),
    }
}
