//! One round of determining whether interrupted writes committed: decides the pending outcome queries that can be
//! decided, and keeps the rest.
//!
//! Inputs: the primary's thread list, binlog position and binlog, and the replicas' position. Rule: a write's outcome
//! is final once the binlog has reached the next epoch or, in the same epoch, its server thread is gone. It is
//! committed if its marker is in that epoch and on a replica. It is not committed if the binlog has neither its marker
//! nor an ambiguous event group, one that could contain the write without the marker. Invariant: `Committed` implies
//! durable, and `NotCommitted` implies that the write can never commit.
//!
//! A sequence number shows its epoch, because each epoch has its own block of them.

use std::io;

use quorate_api::binlog::{Key, Search};
use quorate_model::Epoch;
use quorate_model::mariadb::Gtid;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::binlog::binlog_search::{BinlogSearch, LoggedAs, MarkerMatch};
use super::binlog::tally::{InsertId, TableInfo};
use super::dump::{Dump, DumpError};
use super::marker::TargetTable;
use super::primary::{Binlog, Limits, Primary};
use super::queries::{
    COLUMNS_MISMATCH, Position, TableDefinitions, TableNames, has_foreign_sequence_numbers, look_up_tables, position,
    running_threads, table_key,
};
use super::verdict::{LookupKind, OutcomeQuery, Verdict};
use crate::auth::rows::QueryError;

/// An outcome query that has no verdict yet.
#[derive(Debug)]
pub(super) struct Pending {
    pub(super) outcome_query: OutcomeQuery,
    pub(super) answer: oneshot::Sender<Verdict>,
    pub(super) until: Instant,
    /// Why the last round reached no verdict.
    pub(super) why: String,
}

const THREAD_STILL_ACTIVE: &str = "its old connection is still active on the primary";
const NO_PROCESS_PRIVILEGE: &str =
    "the router's account does not see whether the old connection is gone (it needs PROCESS)";
const PARTIAL: &str = "it changed a non-transactional table, possibly only in part";
const FAILED: &str = "it failed after being partially applied";
const FOREIGN_SEQUENCE_NUMBERS: &str =
    "another cluster's binlog was imported, and its sequence numbers hide to which epoch a transaction belongs";
const BOUND_BEYOND_EPOCH: &str = "the last position known before it was sent lies in a later epoch";
const OTHER_FORM: &str = "it is logged in another form than expected";

/// Runs one round against the primary, which is open in `epoch` or a later one.
///
/// # Errors
/// The primary could not be queried. All outcome queries stay pending.
pub(super) async fn round<P: Primary>(
    primary: &P,
    epoch: Epoch,
    limits: Limits,
    pending: &mut Vec<Pending>,
) -> Result<(), String> {
    let failed = |error: QueryError| format!("the current primary cannot be queried ({error})");
    // In a later epoch the primary is another server, where the thread id is meaningless.
    let is_current_epoch = |outcome_query: &OutcomeQuery| outcome_query.epoch >= epoch;
    let has_failed_over = pending.iter().any(|pending| !is_current_epoch(&pending.outcome_query));
    let (mut control, preopened) = connect(primary, has_failed_over).await?;
    let current_threads: Vec<_> = pending
        .iter()
        .map(|pending| pending.outcome_query)
        .filter(is_current_epoch)
        .map(|outcome_query| outcome_query.thread)
        .collect();
    let running = match current_threads.as_slice() {
        [] => Some(Vec::new()),
        threads => running_threads(&mut control, threads).await.map_err(failed)?,
    };
    // Read after the thread list, so that the position includes every commit of a thread that was already gone.
    let position = position(&mut control).await.map_err(failed)?;
    if has_foreign_sequence_numbers(&mut control, &position, epoch)
        .await
        .map_err(failed)?
    {
        give_up(pending, FOREIGN_SEQUENCE_NUMBERS);
        return Ok(());
    }
    let is_gone = |thread: u32| running.as_ref().is_some_and(|ids| !ids.contains(&u64::from(thread)));
    let is_ready = |outcome_query: &OutcomeQuery| {
        position.last >= until(outcome_query) || is_current_epoch(outcome_query) && is_gone(outcome_query.thread)
    };
    let ready: Vec<OutcomeQuery> = pending
        .iter()
        .map(|pending| pending.outcome_query)
        .filter(is_ready)
        .collect();
    let lowest = ready.iter().map(|outcome_query| outcome_query.after).min();
    let (search, scanned) = search_for(&ready, primary, preopened, limits, &position).await;
    let columns = look_up_tables(&mut control, &search, &ready).await.map_err(failed)?;
    let is_ambiguous = |outcome_query: &&OutcomeQuery| {
        search
            .ambiguity_between(outcome_query.after, until(outcome_query), TargetTable::ANY)
            .is_some()
    };
    let names = match ready.iter().find(is_ambiguous) {
        Some(_) => TableNames::read(&mut control).await.map_err(failed)?,
        None => TableNames::default(),
    };
    // There is no await below, so cancelling the round cannot lose a query.
    for mut entry in std::mem::take(pending) {
        let outcome_query = &entry.outcome_query;
        let verdict = match &scanned {
            _ if !is_ready(outcome_query) && running.is_some() => Err(THREAD_STILL_ACTIVE.to_owned()),
            _ if !is_ready(outcome_query) => Err(NO_PROCESS_PRIVILEGE.to_owned()),
            // A failed scan is final only for the queries that needed its start position. The others can retry from a
            // later one.
            Err(why) if Some(outcome_query.after) == lowest => Ok(Verdict::Unprovable { why: why.clone() }),
            Err(why) => Err(why.clone()),
            Ok(()) => decide(
                &search,
                outcome_query,
                &position,
                primary.replicated(),
                (&columns, &names),
            ),
        };
        match verdict {
            Ok(verdict) => drop(entry.answer.send(verdict)),
            Err(why) => {
                entry.why = why;
                pending.push(entry);
            }
        }
    }
    Ok(())
}

/// Searches the binlog for the queries' markers, from the earliest position that any of them needs. Also returns
/// whether the scan succeeded.
async fn search_for<P: Primary>(
    outcome_queries: &[OutcomeQuery],
    primary: &P,
    preopened: Option<Binlog<P::Stream>>,
    limits: Limits,
    position: &Position,
) -> (BinlogSearch, Result<(), String>) {
    let mut search = BinlogSearch::new(
        outcome_queries
            .iter()
            .map(|outcome_query| (outcome_query.marker(), outcome_query.after)),
    );
    let first = outcome_queries.iter().min_by_key(|outcome_query| outcome_query.after);
    let Some(first) = first.filter(|first| position.last > first.after) else {
        return (search, Ok(()));
    };
    let start_candidates = position.start_candidates(first.after, first.epoch.first_seq());
    let keys: Vec<Key> = outcome_queries.iter().map(|outcome_query| outcome_query.key).collect();
    let scanned = scan(primary, preopened, limits, (start_candidates, &keys), &mut search).await;
    (search, scanned)
}

/// Answers every query with `Unprovable`.
fn give_up(pending: &mut Vec<Pending>, why: &str) {
    for entry in std::mem::take(pending) {
        drop(entry.answer.send(Verdict::Unprovable { why: why.to_owned() }));
    }
}

/// Opens the control connection. After a failover a scan is certain and clients are waiting, so the binlog connection
/// is opened in parallel.
async fn connect<P: Primary>(primary: &P, failed_over: bool) -> Result<(P::Stream, Option<Binlog<P::Stream>>), String> {
    if !failed_over {
        return Ok((dial(primary).await?, None));
    }
    let (control, dump) = tokio::try_join!(dial(primary), binlog(primary))?;
    Ok((control, Some(dump)))
}

/// The verdict for one query, or the reason why there is none yet.
fn decide(
    binlog_search: &BinlogSearch,
    outcome_query: &OutcomeQuery,
    position: &Position,
    replicated: u64,
    (columns, names): (&TableDefinitions, &TableNames),
) -> Result<Verdict, String> {
    let until = until(outcome_query);
    // The search ignores markers up to `after`, so it has covered none of the write's epoch.
    if outcome_query.after >= until {
        let why = BOUND_BEYOND_EPOCH.to_owned();
        return Ok(Verdict::Unprovable { why });
    }
    let epoch_has_ended = binlog_search.last_seq() >= until;
    if let Some(found) = binlog_search
        .found(outcome_query.marker())
        .filter(|found| found.seq < until)
    {
        // The next epoch's first transaction was acknowledged, which makes everything before it durable.
        return if epoch_has_ended || replicated >= found.seq {
            Ok(confirm(found, outcome_query, columns))
        } else {
            Err(format!("sequence number {} is on no replica yet", found.seq))
        };
    }
    let is_fully_scanned =
        epoch_has_ended || position.last < until && binlog_search.last_seq().max(outcome_query.after) >= position.last;
    if !is_fully_scanned || position.last < outcome_query.after {
        return Err(format!(
            "the primary's binlog ends at sequence number {}, before the next epoch",
            position.last
        ));
    }
    Ok(
        match binlog_search.ambiguity_between(outcome_query.after, until, names.resolve_target(outcome_query.target)) {
            Some(why) => Verdict::Unprovable { why: why.to_owned() },
            None => Verdict::NotCommitted,
        },
    )
}

/// The verdict for a write whose marker was found, with its result if that can be reconstructed.
fn confirm(found: &MarkerMatch, outcome_query: &OutcomeQuery, columns: &TableDefinitions) -> Verdict {
    let seq = found.seq;
    let may_be_bulk = matches!(&found.logged, Some(LoggedAs::Rows(tally)) if tally.may_span_transactions());
    if matches!(outcome_query.kind, LookupKind::Statement { .. }) && (may_be_bulk || found.is_repeated) {
        return Verdict::Unprovable {
            why: format!("it was carried out row by row from sequence number {seq}, and some rows may be missing"),
        };
    }
    let result = match (outcome_query.kind, &found.logged) {
        (LookupKind::Transaction, _) => Ok((0, InsertId::default())),
        _ if !found.transactional && !matches!(found.logged, Some(LoggedAs::Text { .. })) => Err(PARTIAL),
        (LookupKind::Ddl, Some(LoggedAs::Text { error: 0, affected })) => Ok((*affected, InsertId::default())),
        (LookupKind::Statement { found_rows }, Some(LoggedAs::Rows(tally))) => {
            let table_info = tally.table_to_look_up(found_rows).map_or_else(
                || Ok(TableInfo::default()),
                |key| columns.get(&table_key(key)).cloned().unwrap_or(Err(COLUMNS_MISMATCH)),
            );
            table_info.and_then(|table_info| tally.result(found_rows, &table_info))
        }
        (_, Some(LoggedAs::Text { error, .. })) if *error != 0 => Err(FAILED),
        _ => Err(OTHER_FORM),
    };
    match result {
        Ok((affected, id)) => Verdict::Committed {
            affected,
            last_insert_id: id.number,
            is_generated: id.is_generated,
            seq,
        },
        Err(why) => Verdict::CommittedUnknownResult { seq, why },
    }
}

/// Feeds the binlog to the search, up to its end. `preopened` is a connection opened in advance.
async fn scan<P: Primary>(
    primary: &P,
    mut preopened: Option<Binlog<P::Stream>>,
    limits: Limits,
    (start_candidates, keys): (Vec<Gtid>, &[Key]),
    binlog_search: &mut BinlogSearch,
) -> Result<(), String> {
    let mut why = "the primary's binlog has none of the positions at which the search could begin".to_owned();
    for gtid in start_candidates {
        let from = match preopened.take() {
            Some(from) => from,
            None => binlog(primary).await?,
        };
        let search = Search {
            after: gtid,
            keys: keys.to_vec(),
        };
        match read(from, search, limits.scan_bytes_max, binlog_search).await {
            Ok(()) => return Ok(()),
            // The primary does not have this GTID, and nothing has been read: try the next candidate.
            Err(DumpError::Refused(server)) if binlog_search.last_seq() == 0 => why = server,
            Err(error) => return Err(error.to_string()),
        }
    }
    Err(why)
}

async fn read<S: AsyncRead + AsyncWrite + Unpin>(
    from: Binlog<S>,
    search: Search,
    bytes_max: u64,
    binlog_search: &mut BinlogSearch,
) -> Result<(), DumpError> {
    let mut dump = Dump::of(from, search).await?;
    while let Some(raw) = dump.next().await? {
        binlog_search.process_event(raw.event, raw.truncated)?;
        if dump.bytes() > bytes_max {
            return Err(DumpError::TooLong { bytes_max });
        }
    }
    Ok(())
}

async fn dial<P: Primary>(primary: &P) -> Result<P::Stream, String> {
    primary.dial().await.map_err(|error| unreachable(&error))
}

async fn binlog<P: Primary>(primary: &P) -> Result<Binlog<P::Stream>, String> {
    primary.binlog().await.map_err(|error| unreachable(&error))
}

fn unreachable(error: &io::Error) -> String {
    format!("the present primary cannot be reached ({error})")
}

/// The first sequence number of the next epoch, an exclusive upper bound for the write.
const fn until(outcome_query: &OutcomeQuery) -> u64 {
    outcome_query.epoch.next().first_seq()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict on a write of epoch 3, from a search that has reached epoch 4 without finding its marker.
    fn verdict(after: u64) -> Result<Verdict, String> {
        let outcome_query = OutcomeQuery {
            key: Key::new(1),
            after,
            kind: LookupKind::Transaction,
            target: TargetTable::ANY,
            epoch: Epoch(3),
            thread: 1,
        };
        let mut position = Position::default();
        position.last = Epoch(4).first_seq() + 1;
        // The event's header, sequence number, domain and flags.
        let gtid_event = [&[0, 0, 0, 0, 162][..], &[0; 14], &position.last.to_le_bytes(), &[0; 5]].concat();
        let mut search = BinlogSearch::new([(outcome_query.marker(), after)]);
        search.process_event(&gtid_event, false).unwrap();
        decide(
            &search,
            &outcome_query,
            &position,
            0,
            (&TableDefinitions::new(), &TableNames::default()),
        )
    }

    #[test]
    fn a_search_that_skips_the_whole_epoch_does_not_prove_that_a_write_was_lost() {
        assert_eq!(verdict(Epoch(3).first_seq() + 7), Ok(Verdict::NotCommitted));
        let why = BOUND_BEYOND_EPOCH.to_owned();
        assert_eq!(verdict(Epoch(4).first_seq()), Ok(Verdict::Unprovable { why }));
    }
}
