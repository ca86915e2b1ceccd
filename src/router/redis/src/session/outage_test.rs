//! Tests sessions whose master fails at a precise moment, which cannot be arranged with a real server.

use arc_swap::ArcSwap;
use quorate_api::clock::Clock;
use quorate_api::rest::EngineView;
use quorate_router_core::config::RedisSide;
use quorate_router_core::outcomes::{LONG_WAIT, Recorder};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::TaskTracker;

use super::*;
use crate::access::NodeCredentials;
use crate::budget::MemoryBudget;
use crate::cluster::Cluster;
use crate::connection_pool::PoolContext;
use crate::map::example_at;
use crate::metrics::RedisMetrics;

/// A session that routes by `map`, and its client.
async fn session(map: SlotMap) -> (Session, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let redis_config = RedisSide::with_defaults(Vec::new(), listener.local_addr().unwrap());
    let client = TcpStream::connect(redis_config.listen).await.unwrap();
    let (stream, _) = listener.accept().await.unwrap();
    let (access, mode) = (
        NodeCredentials::load(&redis_config).unwrap(),
        ListenerMode::Store {
            wait: redis_config.wait(),
        },
    );
    let metrics = Arc::new(RedisMetrics::register());
    let outcomes = Arc::new(Recorder::new(EngineView::Redis, &[]));
    let cluster = Cluster::new(
        Arc::new(ArcSwap::from_pointee(redis_config)),
        access,
        metrics.clone(),
        outcomes,
    );
    cluster.assume(map);
    let pools = PoolRegistry::new(PoolContext {
        budget: MemoryBudget::new(metrics.buffered.clone()),
        cluster,
        replicas: Arc::default(),
        scripts: Arc::default(),
        metrics,
        clock: Clock,
        stop: CancellationToken::new(),
        tasks: TaskTracker::new(),
    });
    (Session::new(Socket::Plain(stream), Arc::new(pools), mode, 1), client)
}

#[tokio::test]
async fn an_unknown_command_is_not_sent_again_after_its_reply_is_lost() {
    let master = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (session, mut client) = session(example_at(master.local_addr().unwrap().to_string())).await;
    let outcomes = session.pool.cluster.outcomes.clone();
    TaskTracker::new().spawn(session.run(CancellationToken::new(), CancellationToken::new()));
    client.write_all(b"MODULE.INCR k\r\n").await.unwrap();
    let (mut connection, _) = master.accept().await.unwrap();
    let mut received = Vec::new();
    while !received.windows(11).any(|word| word == b"MODULE.INCR") {
        assert!(connection.read_buf(&mut received).await.unwrap() > 0);
    }
    drop(connection);
    let mut code = [0; 11];
    tokio::select! {
        _ = master.accept() => panic!("the command is being retried"),
        read = client.read_exact(&mut code) => read.unwrap(),
    };
    assert_eq!(&code, b"-UNCERTAIN ");
    let report = outcomes.report(Clock.now());
    assert!(report.has_failures && report.failing.contains(&master.local_addr().unwrap().to_string()));
}

#[tokio::test]
async fn a_long_wait_is_reported_unless_the_master_is_running_a_script() {
    let (mut waits, mut open) = (Vec::new(), Vec::new());
    for command in ["EVAL s 0\r\n", "GET k\r\n"] {
        let master = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (session, mut client) = session(example_at(master.local_addr().unwrap().to_string())).await;
        waits.push(session.pool.cluster.outcomes.clone());
        TaskTracker::new().spawn(session.run(CancellationToken::new(), CancellationToken::new()));
        client.write_all(command.as_bytes()).await.unwrap();
        open.push((client, master.accept().await.unwrap()));
    }
    let has_long_waits = |nth: usize| waits[nth].report(Clock.now()).has_long_waits;
    let reported = async {
        while !has_long_waits(1) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(LONG_WAIT * 5, reported).await.unwrap();
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(!waits[0].report(Clock.now()).has_fault());
    let delay = waits[1].report(Clock.now()).delay.unwrap();
    assert!(Duration::from_millis(delay.began_ms_ago - delay.ended_ms_ago) >= LONG_WAIT - Duration::from_millis(1));
}

#[tokio::test]
async fn a_subscriber_whose_request_is_never_confirmed_is_disconnected() {
    let (mut session, mut client) = session(SlotMap::default()).await;
    session
        .subscribe(&Request::of(&[b"SUBSCRIBE", b"news"]), Duration::from_millis(20))
        .await;
    assert!(!session.is_subscribed());
    session.run(CancellationToken::new(), CancellationToken::new()).await;
    assert_eq!(client.read_to_end(&mut Vec::new()).await.unwrap(), 0);
}
