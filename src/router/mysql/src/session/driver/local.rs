//! Statements that the router answers itself: its own tables, the merged process list, and saved diagnostics.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::NodeId;
use quorate_router_core::route::Access;
use tokio::time::timeout;

use super::explain::explain;
use super::session::Session;
use crate::auth::account::Account;
use crate::auth::rows::ResultSet;
use crate::backend::connector::Target;
use crate::backend::internal::Refusal;
use crate::exchange::error::SessionEnd;
use crate::fleet::processlist::{Listing, Viewer, merge};
use crate::fleet::show::{self, TextTable};
use crate::session::diagnostics::Diagnostics;
use crate::session::pins::Pin;
use crate::session::route::ServerRole;
use crate::sql::classify::classify;
use crate::sql::diagnostics::{self, DiagnosticsQuery};
use crate::sql::verdict::{Class, ShowQuorate};
use crate::stats::table::Table;
use crate::wire::codes::{NO_SUCH_THREAD, QUERY_INTERRUPTED, UNKNOWN_ERROR};
use crate::wire::write::ColumnType;

/// A replica that takes longer is left out of the process list.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(2);

/// Answers `EXPLAIN ROUTE`, `SHOW QUORATE` or `SELECT CONNECTION_ID()`.
pub(super) async fn answer(session: &mut Session, len: usize) -> Result<(), SessionEnd> {
    let text = session.client.body(len).to_vec();
    let (columns, rows) = match classify(&text, session.state.dialect).class {
        Class::ExplainRoute(statement) => explain(&session.read_router(), statement),
        Class::ShowQuorate(what) => {
            let only_user = visible_user(session).await;
            show(session, what, only_user)
        }
        Class::ConnectionId { column } => {
            return send_number(session, &String::from_utf8_lossy(column), u64::from(session.info.id)).await;
        }
        _ => return Ok(()),
    };
    let sent = session
        .client
        .send_table((&columns, ColumnType::Strings), &rows, session.state.status);
    Ok(sent.await?)
}

/// Sends one row with one number.
pub(super) async fn send_number(session: &mut Session, column: &str, number: u64) -> Result<(), SessionEnd> {
    let (columns, rows) = ([column], [vec![number.to_string()]]);
    let sent = session
        .client
        .send_table((&columns, ColumnType::Numbers), &rows, session.state.status);
    Ok(sent.await?)
}

/// Answers a query for the previous statement's diagnostics from the saved copy. False if a server must answer.
pub(super) async fn saved_diagnostics(session: &mut Session, len: usize) -> Result<bool, SessionEnd> {
    let (text, status) = (session.client.body(len).to_vec(), session.state.status);
    let Diagnostics::Saved(saved) = &mut session.state.diagnostics else {
        return Ok(false);
    };
    match diagnostics::parse(&text, session.state.dialect) {
        Some(DiagnosticsQuery::Conditions {
            only_errors,
            offset,
            limit,
        }) => match saved.conditions(only_errors, offset, limit) {
            Some(rows) => session.client.send_rows(&rows, status).await?,
            None => return Ok(false),
        },
        Some(DiagnosticsQuery::Counter(counter, column)) => {
            let value = String::from_utf8_lossy(&saved.counter(counter).unwrap_or_default()).into_owned();
            let (column, rows) = (String::from_utf8_lossy(column), [vec![value]]);
            let columns = [&*column];
            let header = (&columns[..], ColumnType::SignedNumbers);
            session.client.send_table(header, &rows, status).await?;
        }
        None => return Ok(false),
    }
    saved.reset_row_count();
    Ok(true)
}

/// Runs `sql`, a `SHOW PROCESSLIST`, on every server, and sends one list.
pub(super) async fn processlist(session: &mut Session, sql: &[u8]) -> Result<(), SessionEnd> {
    if !session.attach_primary(false).await? {
        return Ok(());
    }
    let replicas = query_replicas(session, sql).await;
    let mut primary = Err((
        QUERY_INTERRUPTED,
        "the primary was lost; repeat the statement".to_owned(),
    ));
    if let Some(backend) = session.backends.get_mut(ServerRole::Primary) {
        let node = backend.node().clone();
        backend.connection.state.restore(&session.state);
        match backend.connection.rows(sql).await {
            Ok(result) => primary = result.map(|result| Listing { node, result }),
            Err(_) => session.backends.close_lost(ServerRole::Primary, &mut session.state),
        }
    }
    let primary = match primary {
        Ok(primary) => primary,
        Err((code, text)) => return Ok(session.client.send_error(code, &text).await?),
    };
    let viewer = Viewer {
        only_user: visible_user(session).await,
        now: session.listener.clock.now(),
    };
    let sessions = session.listener.registry.snapshot();
    let merged = merge(
        primary,
        replicas,
        &sessions,
        &session.listener.fleet.view().nodes,
        &viewer,
    );
    Ok(session.client.send_rows(&merged, session.state.status).await?)
}

/// Runs a statement on every replica, and returns the results of those that answer in time.
pub(super) async fn query_replicas(session: &Session, sql: &[u8]) -> Vec<Listing> {
    let view = Arc::clone(&session.listener.fleet.view());
    let queries = view.replicas.iter().map(|server| async move {
        let node = server.node().clone();
        let answered = timeout(REPLICA_TIMEOUT, query_server(session, &node, sql, &|| true)).await;
        let (mut result, thread) = answered.ok()?.ok()?;
        // The borrowed connection lists itself.
        let own = thread.to_string();
        let is_own = |id: &Option<bytes::Bytes>| id.as_deref() == Some(own.as_bytes());
        result.rows.retain(|row| !row.first().is_some_and(is_own));
        Some(Listing { node, result })
    });
    join_all(queries).await.into_iter().flatten().collect()
}

/// Runs a statement as the session's user on a borrowed connection, unless `still_needed` returns false by then. Also
/// returns that connection's thread id.
pub(super) async fn query_server(
    session: &Session,
    node: &NodeId,
    sql: &[u8],
    still_needed: &(dyn Fn() -> bool + Sync),
) -> Result<(ResultSet, u32), Refusal> {
    let (connector, view) = (&session.listener.connector, Arc::clone(&session.listener.fleet.view()));
    let Some(server) = view.server(node) else {
        return Err((NO_SUCH_THREAD, format!("{node} is not in the route table")));
    };
    let is_primary = view.primary.as_ref().is_some_and(|primary| primary.node() == node);
    let target = Target {
        server,
        epoch: view.epoch,
        access: if is_primary { Access::Write } else { Access::Read },
        database: session.state.database.as_deref(),
    };
    let connected = connector.connect(&session.identity, target).await;
    let mut backend = Box::new(connected.map_err(|error| (UNKNOWN_ERROR, error.to_string()))?);
    let mut result = ResultSet::default();
    if still_needed() {
        backend.connection.state.restore(&session.state);
        let answered = backend.connection.rows(sql).await;
        result = answered.map_err(|_| (UNKNOWN_ERROR, format!("{node} was lost")))??;
    }
    let thread = backend.thread_id();
    if backend.connection.is_idle_and_clean() {
        connector.release(backend);
    }
    Ok((result, thread))
}

/// The session's account, as the router last read it.
pub(super) async fn account(session: &Session) -> Option<Arc<Account>> {
    let handshake = &session.listener.handshake;
    let accounts = handshake.accounts.latest(handshake.lookup_timeout()).await.ok()?;
    accounts
        .find(&session.identity.login.user, &session.peer.origin)
        .cloned()
}

/// The only user whose sessions this one may see; none with the PROCESS privilege.
async fn visible_user(session: &Session) -> Option<&str> {
    let sees_all = account(session)
        .await
        .is_some_and(|account| account.has_process_privilege);
    (!sees_all).then_some(&session.identity.login.user)
}

fn show(session: &Session, what: ShowQuorate, only_user: Option<&str>) -> TextTable {
    let (listener, state) = (&session.listener, &session.state);
    let (pool, config, now) = (&listener.connector.pool, listener.config(), listener.clock.now());
    let to_text_table = |table: Table| (table.columns.to_vec(), table.rows);
    match what {
        ShowQuorate::Status => show::status(
            &listener.fleet,
            &listener.registry,
            pool,
            listener.name(),
            &config.reads,
            now,
        ),
        ShowQuorate::Routes => show::routes(&listener.fleet, |node| pool.dial_limit(node), &config.reads, now),
        ShowQuorate::Sessions => show::sessions(&listener.registry, only_user, now),
        ShowQuorate::Digests => to_text_table(listener.digests.table(|number| listener.connector.node_name(number))),
        ShowQuorate::Slow => to_text_table(listener.slow_statements.table()),
        ShowQuorate::CausalPosition => {
            let row = vec![format!("0-1-{}", state.causal_position), state.causal.name().to_owned()];
            (vec!["token", "causal_reads"], vec![row])
        }
        ShowQuorate::Pins => {
            let row = |(pin, cause): (Pin, &str)| {
                let scope = if pin.forces_reads_to_primary() {
                    "everything"
                } else {
                    "its connection to the primary"
                };
                vec![pin.name().to_owned(), cause.to_owned(), scope.to_owned()]
            };
            (
                vec!["pin", "statement", "holds"],
                state.pins.causes().map(row).collect(),
            )
        }
    }
}
