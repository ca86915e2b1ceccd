//! Client behaviours. Each returns the packets that must not depend on whether a router is in between.

use std::io::{ErrorKind, Write as _};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use quorate_chaos::wait::until;
use quorate_chaos::wire::{Arg, Login, Session, command};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::sizes::{BOUNDARIES, large_reply, large_request, letters, near_boundary, packet, statement};

pub(super) type Transcript = Vec<Vec<u8>>;
type Client = fn(&Login, &mut StdRng) -> Result<Transcript>;

pub(super) const CLIENTS: [(&str, Client); 12] = [
    ("boundaries", boundaries),
    ("long pipeline", |login, rng| pipeline(login, rng, 1, 600, 4 << 10)),
    ("pipeline of large values", |login, rng| {
        pipeline(login, rng, 1, 50, 1 << 20)
    }),
    ("writes before reading", writes_before_reading),
    ("split headers", split_headers),
    ("uploads", uploads),
    ("burst", burst),
    ("stops reading", stops_reading),
    ("never reads", never_reads),
    ("cancels a result", cancels_result),
    ("cancels within a pipeline", cancels_within_pipeline),
    ("disconnects", disconnects),
];

/// Size of a result that no socket buffer holds.
pub(super) const STALLED_BYTES: usize = 64 << 20;
const ER_QUERY_INTERRUPTED: u16 = 1317;

fn result_of(rng: &mut StdRng, bytes: usize) -> String {
    let size = near_boundary(rng, 1 << 20).max(16 << 10);
    format!("{}, seq FROM seq_1_to_{}", large_reply(rng, size), bytes / size)
}

fn replies(session: &mut Session, count: usize) -> Result<Transcript> {
    let mut transcript = Vec::new();
    for index in 0..count {
        transcript.extend(
            session
                .pipelined_reply()
                .with_context(|| format!("reply {index}"))?
                .comparable(),
        );
    }
    Ok(transcript)
}

/// A session whose reads go to a replica, or by chance to the primary.
fn open_either_side(login: &Login, rng: &mut StdRng) -> Result<Session> {
    let mut session = Session::open(login)?;
    if rng.random() {
        session.run("BEGIN")?;
        session.run("DELETE FROM pacing WHERE id IS NULL")?;
    }
    Ok(session)
}

/// One statement at a time, so that no later input can wake a router that missed the end of this one. Scenario 64 covers 16 MiB.
fn boundaries(login: &Login, rng: &mut StdRng) -> Result<Transcript> {
    let mut session = open_either_side(login, rng)?;
    let mut transcript = Vec::new();
    for boundary in BOUNDARIES {
        for size in boundary - 5..=boundary + 1 {
            transcript.extend(session.run(&large_request(rng, size))?.comparable());
        }
        // The whole reply, with its headers, ends at the boundary.
        let probe = session.run(&large_reply(rng, boundary - 1))?.packets;
        let overhead = probe.iter().map(|packet| packet.len() + 4).sum::<usize>() - (boundary - 1);
        for size in [boundary - overhead, boundary - 4, boundary]
            .into_iter()
            .flat_map(|size| size - 1..=size + 1)
        {
            transcript.extend(session.run(&large_reply(rng, size))?.comparable());
        }
    }
    Ok(transcript)
}

/// Writes in pieces that ignore packet boundaries, while another thread reads.
fn pipeline(login: &Login, rng: &mut StdRng, id: usize, count: usize, max: usize) -> Result<Transcript> {
    let mut session = Session::open(login)?;
    session.run(&format!("REPLACE INTO pacing VALUES ({id}, '')"))?;
    let packets: Vec<_> = (0..count).map(|_| packet(&statement(rng, id, max))).collect();
    let (bytes, piece) = (packets.concat(), near_boundary(rng, 1 << 20));
    let mut socket = session.socket().try_clone()?;
    let writer = thread::spawn(move || bytes.chunks(piece).try_for_each(|piece| socket.write_all(piece)));
    let transcript = replies(&mut session, count)?;
    writer.join().map_err(|_| anyhow!("the writer panicked"))??;
    Ok(transcript)
}

/// Large requests first and large replies last, which a plain server completes without a concurrent reader.
fn writes_before_reading(login: &Login, rng: &mut StdRng) -> Result<Transcript> {
    const EACH: usize = 100;
    let mut session = open_either_side(login, rng)?;
    for make in [large_request, large_reply] {
        for _ in 0..EACH {
            let size = near_boundary(rng, 256 << 10);
            session.send(command::QUERY, make(rng, size).as_bytes())?;
        }
    }
    replies(&mut session, 2 * EACH)
}

/// Sends a statement and the first bytes of the next, and the rest only after the first reply.
fn split_headers(login: &Login, rng: &mut StdRng) -> Result<Transcript> {
    let mut session = Session::open(login)?;
    session.run("REPLACE INTO pacing VALUES (1, '')")?;
    let mut transcript = Vec::new();
    for cut in [1, 2, 3, 4, 5, 6, usize::MAX] {
        let [first, second] = [(); 2].map(|()| packet(&statement(rng, 1, 1 << 20)));
        let (head, tail) = second.split_at(cut.min(second.len() - 1).min(16 << 10));
        for bytes in [&[&first, head].concat(), tail] {
            session.socket().write_all(bytes)?;
            transcript.extend(replies(&mut session, 1)?);
        }
    }
    Ok(transcript)
}

/// Parameters of prepared statements, whole and as long data, and `LOAD DATA LOCAL`.
fn uploads(login: &Login, rng: &mut StdRng) -> Result<Transcript> {
    let mut session = open_either_side(login, rng)?;
    let id = session.prepare("SELECT CONCAT(?, ?) v")?.id;
    let mut value = || {
        let size = near_boundary(rng, 1 << 20);
        letters(rng, size).into_bytes()
    };
    let mut transcript = Vec::new();
    for pieces in [0, 1, 0, 5, 2, 0] {
        for _ in 0..pieces {
            session.long_data(id, 0, &value())?;
        }
        let first = if pieces == 0 { Arg::Bytes(value()) } else { Arg::Long };
        transcript.extend(session.execute(id, &[first, Arg::Bytes(value())])?.comparable());
    }
    for _ in 0..3 {
        session.chunk_bytes = value().len();
        session.files.push([b"1\t".to_vec(), value()].concat());
        session.run("LOAD DATA LOCAL INFILE 'none' REPLACE INTO TABLE pacing")?;
        transcript.extend(session.run("SELECT body FROM pacing WHERE id = 1")?.comparable());
    }
    Ok(transcript)
}

fn burst(login: &Login, rng: &mut StdRng) -> Result<Transcript> {
    // With the rows in place, the clients take no gap locks and cannot deadlock.
    Session::open(login)?.run("REPLACE INTO pacing SELECT seq, '' FROM seq_100_to_123")?;
    thread::scope(|scope| {
        let spawn = |id| {
            let mut rng = StdRng::from_rng(rng);
            scope.spawn(move || pipeline(login, &mut rng, id, 12, 64 << 10))
        };
        let clients: Vec<_> = (100..124).map(spawn).collect();
        let mut transcript = Vec::new();
        for client in clients {
            transcript.extend(client.join().map_err(|_| anyhow!("a client panicked"))??);
        }
        Ok(transcript)
    })
}

/// Stalls while another client reads as much, which is long enough for a router without backpressure to buffer it all.
fn stops_reading(login: &Login, rng: &mut StdRng) -> Result<Transcript> {
    let mut stalled = open_either_side(login, rng)?;
    let sql = result_of(rng, STALLED_BYTES);
    stalled.send(command::QUERY, sql.as_bytes())?;
    stalled.send(command::PING, &[])?;
    stalled.socket().peek(&mut [0])?;
    Session::open(login)?.run(&sql)?;
    replies(&mut stalled, 2)
}

/// Keeps writing behind an unread result. Its writes must block, and other clients must not.
fn never_reads(login: &Login, rng: &mut StdRng) -> Result<Transcript> {
    let mut session = open_either_side(login, rng)?;
    session.send(command::QUERY, result_of(rng, STALLED_BYTES).as_bytes())?;
    let request = packet(&large_request(rng, 64 << 10));
    session.socket().set_write_timeout(Some(Duration::from_millis(100)))?;
    match (0..STALLED_BYTES / request.len()).try_for_each(|_| session.socket().write_all(&request)) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => pipeline(login, rng, 1, 10, 16 << 10),
        other => bail!("the writes did not block: {other:?}"),
    }
}

/// `KILL QUERY` while the result is stalled. The number of rows before the error varies.
fn cancels_result(login: &Login, rng: &mut StdRng) -> Result<Transcript> {
    let mut session = open_either_side(login, rng)?;
    session.send(command::QUERY, result_of(rng, 4 * STALLED_BYTES).as_bytes())?;
    session.socket().peek(&mut [0])?;
    let mut transcript = Session::open(login)?
        .run(&format!("KILL QUERY {}", session.id))?
        .comparable();
    let mut reply = session.reply()?;
    let code = reply.error().map(|error| error.code);
    ensure!(code == Some(ER_QUERY_INTERRUPTED), "the result ended with {code:?}");
    transcript.extend(reply.packets.pop());
    transcript.extend(session.run("SELECT 'still usable'")?.comparable());
    Ok(transcript)
}

/// `KILL QUERY` ends the running statement and none of those queued behind it.
fn cancels_within_pipeline(login: &Login, rng: &mut StdRng) -> Result<Transcript> {
    const QUEUED: usize = 10;
    let (mut session, mut other) = (open_either_side(login, rng)?, Session::open(login)?);
    let lock = letters(rng, 20);
    let sql = format!("SELECT seq FROM seq_1_to_9999 WHERE GET_LOCK('{lock}', 0) AND SLEEP(1) = 2");
    session.send(command::QUERY, sql.as_bytes())?;
    for _ in 0..QUEUED {
        let size = near_boundary(rng, 64 << 10);
        session.send(command::QUERY, large_reply(rng, size).as_bytes())?;
    }
    until("the statement runs", || {
        Ok(other.value(&format!("SELECT IS_FREE_LOCK('{lock}')"))? == "0")
    })?;
    other.run(&format!("KILL QUERY {}", session.id))?;
    replies(&mut session, 1 + QUEUED)
}

/// Leaves within a request or a result. The transaction must roll back, and the next client must get none of the rest.
fn disconnects(login: &Login, rng: &mut StdRng) -> Result<Transcript> {
    let mut transcript = Vec::new();
    Session::open(login)?.run("REPLACE INTO pacing VALUES (2, 'committed')")?;
    for (in_transaction, in_result) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut session = Session::open(login)?;
        if in_transaction {
            session.run("BEGIN")?;
            session.run("UPDATE pacing SET body = 'uncommitted' WHERE id = 2")?;
        }
        if in_result {
            session.send(command::QUERY, result_of(rng, 1 << 40).as_bytes())?;
            (0..rng.random_range(1..10)).try_for_each(|_| session.packet().map(drop))?;
        } else {
            // Would be valid if a truncated request were executed.
            let padding = " ".repeat(2 * near_boundary(rng, 1 << 20));
            let request = packet(&format!("DELETE FROM pacing WHERE id = 2{padding}"));
            session
                .socket()
                .write_all(&request[..request.len() - rng.random_range(1..200)])?;
        }
        drop(session);
        let mut next = Session::open(login)?;
        for sql in ["SELECT 'next'", "SELECT body FROM pacing WHERE id = 2 FOR UPDATE"] {
            transcript.extend(next.run(sql)?.comparable());
        }
    }
    Ok(transcript)
}
