//! Whole exchanges over in-memory streams, with a scripted server.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::FutureExt as _;
use quorate_api::binlog::Key;
use quorate_api::clock::Clock;
use quorate_model::Epoch;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio_util::sync::CancellationToken;

use super::client::Client;
use super::encode::{EncodeError, encode};
use super::error::{Delivered, ExchangeError};
use super::relay::{Exchange, Response};
use crate::backend::connection::{Connection, ConnectionLost};
use crate::fleet::positions::Fleet;
use crate::fleet::stall_detector::StallDetector;
use crate::recover::plan::ReplyProgress;
use crate::session::backend_state::{BackendState, READ_ONLY, TRACKING};
use crate::session::defaults::SessionDefaults;
use crate::session::pins::Pin;
use crate::session::request::Request;
use crate::session::route::ServerRole;
use crate::session::state::SessionState;
use crate::session::update::StateUpdate;
use crate::sql::classify::classify;
use crate::sql::hint::Causal;
use crate::wire::capabilities::{Capabilities, ClientProtocol};
use crate::wire::command::Command;
use crate::wire::ok::Status;
use crate::wire::packet::header;
use crate::wire::write::{ColumnType, OkFields, TextResult, put_command, put_err, put_ok, put_query};

const DIALECT: ClientProtocol = ClientProtocol::of(Capabilities::DEPRECATE_EOF);

/// A session with one connection, and the far ends of both streams.
struct Fixture {
    client: Client<DuplexStream>,
    connection: Connection<DuplexStream>,
    state: SessionState,
    application: DuplexStream,
    server: DuplexStream,
    silence: Arc<StallDetector>,
}

fn connection(server_role: ServerRole) -> (Connection<DuplexStream>, DuplexStream) {
    let (near, far) = duplex(1 << 16);
    let state = BackendState::new(
        server_role,
        Status::AUTOCOMMIT,
        false,
        Arc::new(SessionDefaults::with(&[])),
    );
    (Connection::new(near, state, Epoch(1), CancellationToken::new()), far)
}

fn ok() -> BytesMut {
    let (mut out, status) = (BytesMut::new(), Status::AUTOCOMMIT);
    put_ok(
        &mut out,
        1,
        &OkFields {
            status,
            ..OkFields::default()
        },
    );
    out
}

fn error(code: u16) -> BytesMut {
    let mut out = BytesMut::new();
    put_err(&mut out, 1, code, *b"HY000", "no");
    out
}

fn value(value: &str) -> BytesMut {
    let mut out = BytesMut::new();
    let mut result = TextResult::begin(&mut out, DIALECT, 1, Status::AUTOCOMMIT, &["v"], ColumnType::Strings);
    result.row(&[Some(value)]);
    result.end();
    out
}

fn unread(stream: &mut DuplexStream) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(1 << 16);
    stream.read_buf(&mut bytes).now_or_never();
    bytes
}

impl Fixture {
    fn new(server_role: ServerRole) -> Self {
        let ((near, application), (connection, server)) = (duplex(1 << 16), connection(server_role));
        Self {
            client: Client::new(near, DIALECT),
            connection,
            state: SessionState::new(Key::new(1), None, Causal::Session),
            application,
            server,
            silence: Arc::default(),
        }
    }

    /// Runs a statement against these replies, and applies its own to the session.
    async fn run(&mut self, sql: &str, wait: Option<u64>, replies: &[BytesMut]) -> Result<Response, ExchangeError> {
        self.server.write_all(&replies.concat()).await.unwrap();
        self.client.inbound.clear();
        put_query(&mut self.client.inbound, sql);
        let request = Request::unclassified(Command::Query, self.client.inbound.len(), true);
        let verdict = classify(sql.as_bytes(), self.state.dialect);
        let request = self.state.classify_query(request, sql.as_bytes(), &verdict);
        let command = self.state.command(&request, &self.client.inbound);
        let wait = wait.map(|sequence| (sequence, Duration::from_secs(1)));
        let reply = match encode(&mut self.connection, &mut self.state, &command, DIALECT, wait).await {
            Err(EncodeError::StateRefused(why)) => return Ok(Response::StateRefused(why)),
            reply => reply.unwrap(),
        };
        let exchange = Exchange {
            client: &mut self.client,
            connection: &mut self.connection,
            request: &request,
            fleet: &Fleet::new(),
            stall_detector: Some(&self.silence),
        };
        let response = exchange.run(reply, Clock).await?;
        if let Response::Delivered { outcome, .. } = &response {
            let command = self.state.command(&request, &self.client.inbound);
            let mut update = StateUpdate {
                state: &mut self.state,
                backend: &mut self.connection.state,
                command: &command,
            };
            update.apply_reply(outcome, None);
        }
        Ok(response)
    }

    /// The statements that the server has received.
    fn received(&mut self) -> Vec<String> {
        let (bytes, mut statements) = (unread(&mut self.server), Vec::new());
        let mut rest = &bytes[..];
        while let Some((length, _)) = header(rest) {
            let (packet, next) = rest.split_at(4 + length as usize);
            statements.push(String::from_utf8_lossy(&packet[5..]).into_owned());
            rest = next;
        }
        statements
    }
}

#[tokio::test]
async fn a_new_connection_gets_the_sessions_state_and_the_client_only_its_own_reply() {
    let mut fixture = Fixture::new(ServerRole::Primary);
    fixture.run("SET @x = 1", None, &[ok(), ok()]).await.unwrap();
    assert_eq!(unread(&mut fixture.application), ok());
    fixture
        .state
        .start_with(Arc::new(SessionDefaults::with(&[("time_zone", "+09:00")])), 45);
    (fixture.connection, fixture.server) = connection(ServerRole::Replica);
    let replies = [ok(), ok(), ok(), ok(), value("0"), value("1")];
    fixture.run("SELECT @x", Some(7), &replies).await.unwrap();
    let wait = "SELECT MASTER_GTID_WAIT('0-1-7',1.000)";
    let zone = "SET SESSION time_zone='+09:00'";
    assert_eq!(
        fixture.received(),
        [TRACKING, zone, READ_ONLY, "SET @x=1", wait, "SELECT @x"]
    );
    assert_eq!(unread(&mut fixture.application), value("1"));
    fixture.run("SELECT 2", None, &[value("2")]).await.unwrap();
    assert_eq!(fixture.received(), ["SELECT 2"]);
}

#[tokio::test]
async fn a_write_is_not_sent_after_a_refused_setting() {
    let mut fixture = Fixture::new(ServerRole::Primary);
    fixture.state.journal.record("role", "SET ROLE gone").unwrap();
    let response = fixture.run("DELETE FROM t", None, &[ok(), error(1959)]).await;
    assert!(matches!(response, Ok(Response::StateRefused(_))));
    assert_eq!(fixture.received(), [TRACKING, "SET ROLE gone"]);
}

#[tokio::test]
async fn a_stale_or_replica_specific_reply_never_reaches_the_client() {
    let mut fixture = Fixture::new(ServerRole::Replica);
    let replies = [ok(), ok(), value("-1"), value("old")];
    let response = fixture.run("SELECT v FROM t", Some(7), &replies);
    assert!(matches!(response.await, Ok(Response::ReplicaBehind)));
    for (code, expected) in [(1146, false), (1290, true)] {
        let response = fixture.run("SELECT v FROM t", None, &[error(code)]).await;
        assert!(matches!(response, Ok(Response::RetryOnPrimary { writes }) if writes == expected));
    }
    assert!(unread(&mut fixture.application).is_empty() && fixture.connection.is_idle_and_clean());
}

#[tokio::test]
async fn a_loss_at_any_byte_reports_what_the_client_has() {
    let reply = value("0123456789");
    for cut in 0..reply.len() {
        let mut fixture = Fixture::new(ServerRole::Primary);
        fixture
            .server
            .write_all(&[&ok(), &reply[..cut]].concat())
            .await
            .unwrap();
        fixture.server.shutdown().await.unwrap();
        let Err(ExchangeError::Server(ConnectionLost::Closed, delivered)) = fixture.run("SELECT 1", None, &[]).await
        else {
            panic!("no loss at byte {cut}");
        };
        let got = unread(&mut fixture.application);
        let (mut end, mut next_sequence) = (0, 1);
        while let Some((length, _)) = got.get(end..).and_then(header) {
            (end, next_sequence) = (end + 4 + length as usize, next_sequence + 1);
        }
        let progress = match got.len() {
            0 => ReplyProgress::Nothing,
            len if len == end => ReplyProgress::Packets,
            _ => ReplyProgress::PartialPacket,
        };
        assert!(reply.starts_with(&got));
        assert_eq!(
            delivered,
            Delivered {
                progress,
                next_sequence
            },
            "at byte {cut}"
        );
    }
}

#[tokio::test]
async fn a_read_leaves_a_silent_replica_only_before_its_reply_begins() {
    let reply = value("0123456789");
    for (replies, leaves) in [
        (vec![], true),
        (vec![ok(), ok()], true),
        (vec![ok(), ok(), reply[..reply.len() - 1].into()], false),
    ] {
        let mut fixture = Fixture::new(ServerRole::Replica);
        fixture.silence.requested(Clock.now());
        fixture.silence.confirm();
        let result = fixture.run("SELECT v FROM t", None, &replies).now_or_never();
        let left = matches!(
            result,
            Some(Err(ExchangeError::Server(
                ConnectionLost::Unresponsive,
                Delivered::NOTHING
            )))
        );
        assert_eq!((left, unread(&mut fixture.application).is_empty()), (leaves, leaves));
    }
}

#[tokio::test]
async fn a_disconnect_ends_the_wait_unless_another_command_follows() {
    for (following, ends) in [(None, true), (Some(Command::Quit), true), (Some(Command::Ping), false)] {
        let (mut fixture, mut input) = (Fixture::new(ServerRole::Primary), BytesMut::new());
        if let Some(command) = following {
            put_command(&mut input, 0, &[&[command.byte()]]);
        }
        fixture.application.write_all(&input).await.unwrap();
        fixture.application.shutdown().await.unwrap();
        let result = fixture.run("DO SLEEP(40)", None, &[ok()]).now_or_never();
        assert_eq!(
            matches!(result, Some(Err(ExchangeError::Client(_)))),
            ends,
            "{following:?}"
        );
    }
}

#[tokio::test]
async fn stored_code_is_noted_without_a_pin() {
    for (sql, reply, may_hold_locks, may_have_fired_triggers) in [
        ("SELECT f()", value("1"), true, false),
        ("SELECT f()", error(1242), true, false),
        ("CALL p", ok(), true, false),
        ("INSERT INTO d.t (a) VALUES (f())", ok(), true, true),
        ("UPDATE t SET a = f()", ok(), true, true),
        ("INSERT INTO d.t (a) VALUES (NOW())", ok(), false, true),
        ("DO SLEEP(0)", ok(), false, false),
    ] {
        let mut fixture = Fixture::new(ServerRole::Primary);
        let failed = reply[4] == 0xff;
        fixture.run(sql, None, &[ok(), reply]).await.unwrap();
        let resources = &fixture.state.resources;
        assert_eq!(resources.may_hold_locks(), may_hold_locks, "{sql}");
        assert_eq!(resources.may_have_fired_triggers(), may_have_fired_triggers, "{sql}");
        assert_eq!(fixture.state.pins.first(), failed.then_some(Pin::UserVariable), "{sql}");
    }
}
