//! Records the commands of the open transaction, so that another primary can replay them.

use bytes::BytesMut;

use super::needs::{Effect, StatementProfile};
use super::pins::Pin;
use super::request::{ClientCommand, Encoding, Request};
use super::state::SessionState;
use super::statements::Statement;
use crate::recover::marker::BinlogForm;
use crate::recover::transaction::{CompletedCommand, ReplayBlocker, TRANSACTION_BYTES, TransactionLog};
use crate::sql::classify::classify;
use crate::sql::verdict::Class;
use crate::wire::checksum::Checksum;
use crate::wire::codes::{CHECK_READ, DEADLOCK};
use crate::wire::command::Command;
use crate::wire::ok::Status;
use crate::wire::packet::HEADER_BYTES;
use crate::wire::reply::{End, Outcome};
use crate::wire::statement::{Types, bulk_types, bulk_with_types, execute_types, execute_with_types, statement_id};

/// Records a command that the primary has answered. `id_before` is `LAST_INSERT_ID()` before it.
pub(super) fn record(
    state: &mut SessionState,
    command: &ClientCommand<'_>,
    outcome: &Outcome,
    checksum: Option<&Checksum>,
    id_before: u64,
) {
    let (request, text) = (command.request, command.text());
    // It may have reached a new primary before the replay. Statements are prepared again on demand.
    if request.is_prepare_or_utility() {
        return;
    }
    let open = match outcome.end {
        End::Ok => outcome.status.unwrap_or(state.status).any(Status::IN_TRANS),
        // An ERR has no flags: a transaction stays open unless the error rolls it back.
        End::Err { code, .. } => state.transaction.is_some() && !matches!(code, DEADLOCK | CHECK_READ),
    };
    // A sequence value stays allocated even if the transaction is lost, so it is not replayed.
    let only_takes_sequence_value =
        request.profile.facts.only_takes_sequence_values() && !text.is_empty() && !command.mentions(b"FROM");
    if !open && state.transaction.is_none() || open && only_takes_sequence_value {
        return;
    }
    let (failed, write) = (outcome.end != End::Ok, binlog_form(request));
    let chains = !failed && request.profile.effect == Effect::Unknown && {
        let class = classify(text, state.dialect).class;
        matches!(class, Class::Commit(completion) | Class::Rollback(completion) if completion.chain == Some(true))
    };
    let rewritten = self_contained(state, command);
    let log = state
        .transaction
        .get_or_insert_with(|| TransactionLog::new(TRANSACTION_BYTES));
    if open && !request.fully_buffered {
        log.mark_unreplayable(ReplayBlocker::Unrepeatable("a statement of more than 1 MiB"));
    }
    // A replay puts internal statements between the client's.
    if write.is_some() && (command.mentions(b"ROW_COUNT") || command.mentions(b"FOUND_ROWS")) {
        log.mark_unreplayable(ReplayBlocker::Unrepeatable("ROW_COUNT() in a write"));
    }
    if let Some(what) = unrepeatable(&request.profile, request.command) {
        log.mark_unreplayable(ReplayBlocker::Unrepeatable(what));
    }
    let packet = rewritten.as_deref().unwrap_or(command.packet);
    log.completed(CompletedCommand {
        command: packet.get(HEADER_BYTES..).unwrap_or_default(),
        reply: checksum.map(Checksum::digest),
        last_insert_id: outcome.last_insert_id,
        previous_insert_id: id_before,
        uses_variables: text.contains(&b'@'),
        write: write.filter(|_| !chains),
        begins: request.profile.effect == Effect::Begin || chains,
        // DDL commits what preceded it, and may then fail.
        committed: outcome.gtid.is_some() || failed && request.profile.effect == Effect::Ddl,
        open,
    });
    if !open {
        state.transaction = None;
        state.statements.forget_closed();
    }
}

/// Records a COM_STMT_SEND_LONG_DATA.
pub(crate) fn record_long_data(state: &mut SessionState, command: &ClientCommand<'_>) {
    let rewritten = self_contained(state, command);
    let Some(log) = state.transaction.as_mut().filter(|log| !log.is_empty()) else {
        return;
    };
    if !command.request.fully_buffered {
        log.mark_unreplayable(ReplayBlocker::Unrepeatable("a parameter of more than 1 MiB"));
    }
    let packet = rewritten.as_deref().unwrap_or(command.packet);
    log.completed(CompletedCommand {
        command: packet.get(HEADER_BYTES..).unwrap_or_default(),
        reply: None,
        last_insert_id: 0,
        previous_insert_id: state.last_insert_id.value,
        write: None,
        uses_variables: false,
        begins: false,
        committed: false,
        open: true,
    });
}

/// Keeps a closed statement until the transaction ends. Many drivers close each statement after its execution.
pub(crate) fn retain_closed(state: &mut SessionState, id: u32, statement: Statement) {
    if let Some(log) = &mut state.transaction
        && log.replay().is_ok_and(|logged| !logged.is_empty())
        && !state.statements.keep_closed(id, statement)
    {
        log.mark_unreplayable(ReplayBlocker::Unrepeatable(
            "more than 1 MiB of statements that were closed",
        ));
    }
}

/// How a statement appears in the binlog; none if it writes nothing.
pub(crate) const fn binlog_form(request: &Request) -> Option<BinlogForm> {
    match request.profile.effect {
        Effect::Dml | Effect::DmlReturning | Effect::Load(_) | Effect::Ddl => match request.encoding {
            Encoding::Marked | Encoding::Statement(_) => Some(request.profile.binlog_form),
            Encoding::Verbatim => Some(BinlogForm::None),
        },
        Effect::Unknown => Some(BinlogForm::None),
        Effect::Read | Effect::Session if request.profile.may_hide_writes() => Some(BinlogForm::None),
        Effect::Read | Effect::Begin | Effect::Commit | Effect::Rollback | Effect::Savepoint | Effect::Session => None,
    }
}

/// Rewrites a packet that relies on earlier parameter types, or on which statement was prepared last.
fn self_contained(state: &SessionState, command: &ClientCommand<'_>) -> Option<BytesMut> {
    let Encoding::Statement(id) = command.request.encoding else {
        return None;
    };
    let sent_id = statement_id(command.payload())
        .ok()
        .filter(|_| command.request.fully_buffered)?;
    let mut rewritten = state.statements.get(id).and_then(|it| with_types(it, command));
    if sent_id != id {
        let copy = rewritten.get_or_insert_with(|| BytesMut::from(command.packet));
        copy.get_mut(HEADER_BYTES + 1..HEADER_BYTES + 5)?
            .copy_from_slice(&id.to_le_bytes());
    }
    rewritten
}

fn with_types(statement: &Statement, command: &ClientCommand<'_>) -> Option<BytesMut> {
    let (packet, parameters) = (command.packet, statement.parameters);
    let mut out = BytesMut::new();
    let taken = match command.request.command {
        Command::StmtExecute if execute_types(command.payload(), parameters) == Ok(Types::Unbound) => {
            execute_with_types(packet, parameters, statement.types.as_deref()?, &mut out)
        }
        Command::StmtBulkExecute if bulk_types(command.payload(), parameters) == Ok(Types::Unbound) => {
            bulk_with_types(packet, statement.types.as_deref()?, &mut out)
        }
        _ => return None,
    };
    out.extend_from_slice(packet.get(taken.ok()??..)?);
    Some(out)
}

/// The reason why a command cannot be replayed, if any.
fn unrepeatable(profile: &StatementProfile, command: Command) -> Option<&'static str> {
    match (profile.effect, command) {
        (Effect::Load(true), _) => Some("LOAD DATA LOCAL"),
        (_, Command::StmtFetch) => Some("an open cursor"),
        _ => profile.pin.map(Pin::name),
    }
}
