//! Large messages, long pipelines and clients that do not read: progress within the buffer limits, and errors beyond them.

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Masters, Router, until};

use crate::cases::Alone;

pub(crate) const CASES: &[Alone] = &[
    ("a_subscriber_continues_after_a_large_message", large_message),
    ("a_pipeline_written_before_any_read_completes", long_pipeline),
    ("a_client_beyond_its_buffer_limit_gets_errors", client_limit),
    ("stalled_subscribers_are_disconnected", stalled_subscribers),
    ("a_value_of_70_mb_passes_with_default_limits", large_value),
];

/// The highest resident size of the router so far, in MiB.
pub(crate) fn peak_mib(router: &Router) -> Result<usize> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", router.pid()))?;
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    Ok(kib.context("no VmHWM")?.trim().parse::<usize>()? / 1024)
}

/// The router has grown by at most `max` MiB since `before`, and releases all buffers.
pub(crate) fn check_memory(router: &Router, before: usize, max: usize) -> Result<()> {
    let growth = peak_mib(router)?.saturating_sub(before);
    ensure!(
        growth <= max,
        "the router grew by {growth} MiB; at most {max} are allowed"
    );
    until("empty buffers", || Ok(router.metric("redis_buffered_bytes")? == 0))
}

/// Scenario: A Redis subscriber receives messages of 16 KiB and more, and every message after them.
fn large_message() -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let (mut subscriber, mut publisher) = (router.open()?, router.open()?);
    subscriber.must("SUBSCRIBE a", "subscribe a 1")?;
    for size in [16_384, 1, 16_383, 1, 1_000_000, 1] {
        let message = "x".repeat(size);
        publisher.must(&format!("PUBLISH a {message}"), "1")?;
        ensure!(subscriber.reply()? == format!("message a {message}"));
    }
    Ok(())
}

/// Scenario: A Redis client writes 500 pairs of `SET` and `GET` of 100 kB before it reads, as redis-py does. All are answered.
fn long_pipeline() -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let (mut client, before) = (router.open()?, peak_mib(&router)?);
    let value = "x".repeat(100_000);
    (0..500).try_for_each(|nth| client.send(&[&format!("SET a {nth}{value}"), "GET a"]))?;
    for nth in 0..500 {
        ensure!(
            client.reply()? == "OK" && client.reply()? == format!("{nth}{value}"),
            "pair {nth}"
        );
    }
    check_memory(&router, before, 64)?;
    // A command that blocks must not hold back the rest of an earlier reply.
    client.must("SETRANGE large 19999999 x", "20000000")?;
    client.send(&["GET large", "BLPOP queue 0"])?;
    ensure!(client.reply()?.len() == 20_000_000);
    Ok(())
}

/// Scenario: Pipelines, requests and replies exceed `client_buffer_mib`. Every command gets its reply or an error that names the limit, and other clients are served.
fn client_limit() -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |side| side.client_buffer_mib = Some(4))?;
    let (mut other, before) = (router.open()?, peak_mib(&router)?);
    let names_limit =
        |reply: &String| reply.starts_with('-') && reply.contains("4 MiB") && reply.contains("client_buffer_mib");
    let value = "x".repeat(100_000);
    let (set, huge) = (format!("SET a {value}"), format!("SET a {}", value.repeat(500)));
    other.must(&set, "OK")?;
    let keys: Vec<String> = (0..500).map(|nth| format!("k{nth}")).collect();
    keys.iter()
        .try_for_each(|key| other.must(&format!("SETRANGE {key} 99999 x"), "100000"))?;
    let mget = format!("MGET {}", keys.join(" "));
    for (nth, pipeline) in (1..).zip([
        [&*set, "GET a"].repeat(600),
        vec!["GET a"; 600],
        [vec!["MULTI"], vec![&*set; 100]].concat(),
        vec![&*huge],
        vec![&*mget],
    ]) {
        let mut client = router.open()?;
        // After many small replies, the router sends many requests at once.
        client.send(&["EXISTS a"; 1000])?;
        (0..1000).try_for_each(|_| client.reply().map(drop))?;
        client.send(&pipeline)?;
        until("an eviction", || {
            Ok(router.metric("redis_evicted_clients_total")? == nth)
        })?;
        let replies = pipeline.iter().map(|_| client.reply()).collect::<Result<Vec<_>>>();
        let mut replies = replies.with_context(|| format!("pipeline {nth}"))?;
        let served = replies
            .iter()
            .take_while(|reply| ["OK", "QUEUED", &value].contains(&reply.as_str()))
            .count();
        let errors = replies.split_off(served);
        ensure!(!errors.is_empty() && errors.iter().all(names_limit), "pipeline {nth}");
        ensure!(client.reply().is_err(), "pipeline {nth} got too many replies");
        other.must("INCR served", &nth.to_string())?;
    }
    other.must("SETRANGE large 49999999 x", "50000000")?;
    other.send(&["GET large", "GET a"])?;
    ensure!(names_limit(&other.reply()?) && other.reply()? == value);
    check_memory(&router, before, 32)
}

/// Scenario: Redis subscribers stop reading. They are disconnected at the client limit or the total limit, and a subscriber that reads misses nothing.
fn stalled_subscribers() -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |side| {
        side.client_buffer_mib = Some(64);
        side.total_buffer_mib = Some(128);
    })?;
    let (mut publisher, before) = (masters.open(0)?, peak_mib(&router)?);
    let subscribe = || {
        let mut subscriber = router.open()?;
        subscriber.must("SUBSCRIBE a", "subscribe a 1").map(|()| subscriber)
    };
    let stalled = (0..5).map(|_| subscribe()).collect::<Result<Vec<_>>>()?;
    let (mut reader, message) = (subscribe()?, "x".repeat(200_000));
    for nth in 0..450 {
        publisher.call(&format!("PUBLISH a {nth}{message}"))?;
        ensure!(reader.reply()? == format!("message a {nth}{message}"), "message {nth}");
    }
    check_memory(&router, before, 192)?;
    until("one subscriber", || Ok(publisher.call("PUBSUB NUMSUB a")? == "a 1"))?;
    ensure!(router.metric("redis_evicted_clients_total")? == 5);
    let log = router.log()?;
    ensure!(
        log.contains("client_buffer_mib") && log.contains("total_buffer_mib"),
        "{log}"
    );
    for mut subscriber in stalled {
        ensure!((0..450).any(|_| subscriber.reply().is_err()) && subscriber.call("PING").is_err());
    }
    Ok(())
}

/// Scenario: A Redis client stores and reads a value of 70 MB through a router without buffer settings.
fn large_value() -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let (mut client, value) = (router.open()?, "x".repeat(70_000_000));
    let reply = client.call(&format!("SET a {value}"))?;
    ensure!(reply == "OK", "{reply}");
    let reply = client.call("GET a")?;
    ensure!(reply == value, "{reply:.200}");
    Ok(())
}
