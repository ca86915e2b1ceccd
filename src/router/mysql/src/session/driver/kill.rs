//! `KILL`, for the ids that `SHOW PROCESSLIST` lists; see `fleet/processlist.rs`.

use std::sync::Arc;

use quorate_model::NodeId;

use super::local::{query_replicas, query_server};
use super::session::Session;
use crate::backend::internal::Refusal;
use crate::exchange::error::SessionEnd;
use crate::fleet::processlist::server_thread;
use crate::fleet::registry::{Backend as Thread, Kill as Signal, SessionInfo};
use crate::session::needs::StatementProfile;
use crate::session::request::Request;
use crate::session::route::ServerRole;
use crate::sql::classify::classify;
use crate::sql::kill::evaluation_query;
use crate::sql::lex::Dialect;
use crate::sql::verdict::{Class, Classification, Facts, Kill, KillTarget};
use crate::wire::codes::{NO_SUCH_THREAD, NOT_OWNER, NOT_SUPPORTED, QUERY_INTERRUPTED, UNKNOWN_ERROR};
use crate::wire::statement::{Types, execute_types, only_integer};

/// A parsed `KILL` request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KillRequest {
    target: Target,
    query: bool,
    soft: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Target {
    Id(u64),
    /// The id that this query returns.
    Expression(Vec<u8>),
    /// An expression with side effects.
    Unsupported,
    /// A query id, as listed by the primary's `information_schema.PROCESSLIST`.
    QueryId,
    User,
}

impl KillRequest {
    /// COM_PROCESS_KILL.
    pub(super) const fn connection(id: u64) -> Self {
        Self {
            target: Target::Id(id),
            query: false,
            soft: false,
        }
    }

    /// Converts a classified `KILL`. `own` is the id of the session that sent it.
    pub(super) fn of(kill: &Kill<'_>, classification: &Classification<'_>, dialect: Dialect, own: u32) -> Self {
        let side_effects = [
            Facts::MAY_WRITE,
            Facts::SETS_USER_VARIABLES,
            Facts::TAKES_USER_LOCK,
            Facts::RELEASES_USER_LOCK,
        ];
        let target = match kill.target {
            KillTarget::Own => Target::Id(u64::from(own)),
            KillTarget::Connection(id) => Target::Id(id),
            KillTarget::Expression(_) if side_effects.iter().any(|fact| classification.facts.has(*fact)) => {
                Target::Unsupported
            }
            KillTarget::Expression(text) => {
                evaluation_query(text, dialect, own).map_or(Target::Unsupported, Target::Expression)
            }
            KillTarget::QueryId => Target::QueryId,
            KillTarget::User(_) => Target::User,
        };
        Self {
            target,
            query: kill.query,
            soft: kill.soft,
        }
    }

    const fn signal(&self) -> Signal {
        if self.query { Signal::Query } else { Signal::Connection }
    }

    fn statement(&self, thread: &Thread) -> String {
        let hardness = if self.soft { "SOFT" } else { "HARD" };
        let what = if self.query { "QUERY" } else { "CONNECTION" };
        format!("KILL {hardness} {what} {}", thread.thread)
    }
}

/// Runs the KILL in `request`. The servers check the user's privileges.
pub(super) async fn run(
    session: &mut Session,
    kill_request: KillRequest,
    mut request: Request,
) -> Result<(), SessionEnd> {
    let id = match &kill_request.target {
        Target::Id(id) => *id,
        Target::Expression(sql) => match evaluate(session, sql).await? {
            Some(id) => id,
            None => return Ok(()),
        },
        Target::Unsupported => {
            let text =
                "KILL of an expression with subqueries, stored functions or side effects is not supported; give the id";
            return Ok(session.client.send_error(NOT_SUPPORTED, text).await?);
        }
        Target::QueryId | Target::User => {
            if kill_request.target == Target::User {
                let command = session.state.command(&request, &session.client.inbound);
                query_replicas(session, command.text()).await;
            }
            request.profile = StatementProfile::UNKNOWN;
            return session.dispatch(&request).await.map(drop);
        }
    };
    let registry = &session.listener.registry;
    let thread = server_thread(id, &session.listener.fleet.view());
    let info = u32::try_from(id).ok().and_then(|id| registry.find(id));
    let result = match (info.or_else(|| registry.owner(thread.as_ref()?)), thread) {
        (Some(info), _) if info.id == session.info.id => return session.send_killed(kill_request.signal()).await,
        (Some(info), _) => kill_session(session, &info, &kill_request).await,
        (None, Some(thread)) => kill_thread(session, &thread, &kill_request, || true).await,
        (None, None) => Err((NO_SUCH_THREAD, String::new())),
    };
    // A server's message would contain its own id.
    let (code, text) = match result {
        Ok(()) => return Ok(session.client.send_status(session.state.status).await?),
        Err((NO_SUCH_THREAD, _)) => (NO_SUCH_THREAD, format!("Unknown thread id: {id}")),
        Err((NOT_OWNER, _)) => (NOT_OWNER, format!("You are not owner of thread {id}")),
        Err(refusal) => refusal,
    };
    Ok(session.client.send_error(code, &text).await?)
}

/// Runs a prepared KILL, whose only parameter may be the id. False if the primary must execute it instead.
pub(super) async fn run_prepared(session: &mut Session, id: u32, request: Request) -> Result<bool, SessionEnd> {
    let (packet, dialect) = (session.client.payload(request.len), session.state.dialect);
    let Some(statement) = session.state.statements.get_mut(id) else {
        return Ok(false);
    };
    let text = statement.text.clone();
    let classification = classify(&text, dialect);
    let Class::Kill(kill) = classification.class else {
        return Ok(false);
    };
    let mut kill_request = KillRequest::of(&kill, &classification, dialect, session.info.id);
    if kill_request.target == Target::QueryId {
        return Ok(false);
    }
    if statement.parameters > 0 {
        let types = execute_types(packet, statement.parameters);
        let (Ok(types), Ok(parameter)) = (types, only_integer(packet, statement.types.as_deref())) else {
            return session.send_malformed().await.map(|()| true);
        };
        if let Types::Bound(types) = types {
            statement.bind(types);
        }
        kill_request.target = match (kill.target, parameter) {
            (KillTarget::Expression(b"?"), Some(id)) => Target::Id(u64::try_from(id).unwrap_or_default()),
            _ => Target::Unsupported,
        };
    }
    run(session, kill_request, request).await.map(|()| true)
}

/// Kills another session of this router, on its servers and wherever it waits.
async fn kill_session(
    session: &mut Session,
    info: &Arc<SessionInfo>,
    kill_request: &KillRequest,
) -> Result<(), Refusal> {
    let _in_progress = info.begin_kill();
    let threads = info.backends();
    if threads.iter().all(Option::is_none) && info.snapshot().user != session.identity.login.user {
        return kill_unattached(session, info, kill_request).await;
    }
    for thread in threads.iter().flatten() {
        let is_attached = || info.backends().iter().flatten().any(|now| now == thread);
        match kill_thread(session, thread, kill_request, is_attached).await {
            Ok(()) | Err((NO_SUCH_THREAD, _)) => {}
            Err(refusal) => return Err(refusal),
        }
    }
    info.kill(kill_request.signal());
    Ok(())
}

/// Kills another user's session that has no server connection. No server can check the privilege, so the router does.
async fn kill_unattached(session: &Session, info: &SessionInfo, kill_request: &KillRequest) -> Result<(), Refusal> {
    if !super::local::account(session)
        .await
        .is_some_and(|it| it.has_connection_admin)
    {
        return Err((NOT_OWNER, String::new()));
    }
    info.kill(kill_request.signal());
    Ok(())
}

/// Sends `KILL` on the session's own connection to that node, or on a borrowed one. Does nothing if `still_needed`
/// returns false by then.
async fn kill_thread(
    session: &mut Session,
    thread: &Thread,
    kill_request: &KillRequest,
    still_needed: impl Fn() -> bool + Sync,
) -> Result<(), Refusal> {
    let sql = kill_request.statement(thread);
    let Some(server_role) = server_role_of(session, &thread.node) else {
        return query_server(session, &thread.node, sql.as_bytes(), &still_needed)
            .await
            .map(drop);
    };
    if !still_needed() {
        return Ok(());
    }
    if let Ok(connection) = session.backends.connection(server_role) {
        connection.state.restore(&session.state);
        if let Ok(result) = connection.query(sql.as_bytes()).await {
            return result.map(drop);
        }
    }
    session.backends.close_lost(server_role, &mut session.state);
    Err((UNKNOWN_ERROR, format!("{} was lost", thread.node)))
}

fn server_role_of(session: &Session, node: &NodeId) -> Option<ServerRole> {
    let is_on_node = |server_role: &ServerRole| session.backends.get(*server_role).is_some_and(|it| it.node() == node);
    [ServerRole::Primary, ServerRole::Replica].into_iter().find(is_on_node)
}

/// Evaluates the id on the primary, which has the session's variables. None if the client has received an error.
async fn evaluate(session: &mut Session, sql: &[u8]) -> Result<Option<u64>, SessionEnd> {
    if !session.attach_primary(true).await? {
        return Ok(None);
    }
    let Ok(connection) = session.backends.connection(ServerRole::Primary) else {
        return Ok(Some(0));
    };
    connection.state.restore(&session.state);
    let (code, text) = match connection.query(sql).await {
        Ok(Ok(outcome)) => {
            return Ok(Some(
                outcome.first_value.and_then(|it| it.unsigned()).unwrap_or_default(),
            ));
        }
        Ok(Err(refusal)) => refusal,
        Err(_) => {
            session.backends.close_lost(ServerRole::Primary, &mut session.state);
            let text = "the primary was lost before it identified the target connection; nothing was killed";
            (QUERY_INTERRUPTED, text.to_owned())
        }
    };
    session.client.send_error(code, &text).await?;
    Ok(None)
}
