//! Checks that sessions get only matching connections of the current epoch, and that waiters are served in order.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use arc_swap::ArcSwap;
use quorate_model::Moment;
use quorate_router_core::Config;
use quorate_router_core::config::Pooling;
use quorate_testkit::minimal_router_config;

use super::*;

#[path = "pool_bounds_test.rs"]
mod bounds;

/// Node, epoch, user.
#[derive(Debug, Clone, PartialEq, Eq)]
struct TestKey(NodeId, Epoch, u8);

impl Key for TestKey {
    fn node(&self) -> &NodeId {
        &self.0
    }

    fn epoch(&self) -> Epoch {
        self.1
    }
}

/// A fake connection that carries its key and is counted until dropped.
#[derive(Debug)]
struct Connection {
    key: TestKey,
    quiet: Arc<AtomicBool>,
    living: Arc<AtomicUsize>,
}

impl Pooled for Connection {
    fn has_no_pending_input(&self) -> bool {
        self.quiet.load(Ordering::Relaxed)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.living.fetch_sub(1, Ordering::Relaxed);
    }
}

type TestPermit = Permit<TestKey, Connection>;

struct World {
    pool: Arc<Pool<TestKey, Connection>>,
    config: LiveConfig,
    min_epoch: watch::Sender<Epoch>,
    living: Arc<AtomicUsize>,
}

impl World {
    fn new(max_backends: usize, idle_max: usize, idle_total: usize) -> Self {
        let mut config: Config = serde_json::from_value(minimal_router_config()).unwrap();
        config.pool = Pooling {
            max_backends,
            idle_max,
            idle_total,
            waiters_max: 4,
            ..Pooling::default()
        };
        let config = Arc::new(ArcSwap::from_pointee(config));
        let min_epoch = watch::Sender::new(Epoch::ZERO);
        Self {
            pool: Pool::new(
                config.clone(),
                min_epoch.subscribe(),
                Arc::new(Metrics::new().unwrap()),
                Clock,
            ),
            config,
            min_epoch,
            living: Arc::default(),
        }
    }

    fn dialled(&self, key: &TestKey) -> Connection {
        self.living.fetch_add(1, Ordering::Relaxed);
        Connection {
            key: key.clone(),
            quiet: Arc::new(AtomicBool::new(true)),
            living: self.living.clone(),
        }
    }

    /// A connection for `key` from whatever the pool granted.
    fn connected(&self, key: &TestKey, grant: PoolGrant<TestKey, Connection>) -> (TestPermit, Connection) {
        match grant {
            PoolGrant::Idle(permit, connection) => {
                assert_eq!(connection.key, *key);
                assert!(connection.has_no_pending_input());
                (permit, connection)
            }
            PoolGrant::Dial(dial) => (dial.succeeded(), self.dialled(key)),
        }
    }

    fn try_take(&self, key: &TestKey) -> Result<Acquisition<TestKey, Connection>, AcquireError> {
        self.pool.server_pool(key.node()).take(key)
    }

    fn set(&self, pool: Pooling) {
        let present = Config::clone(&self.config.load());
        self.config.store(Arc::new(Config { pool, ..present }));
    }

    fn cut(&self, min_epoch: Epoch) {
        self.min_epoch.send_replace(min_epoch);
        self.pool.drop_ended_epochs(min_epoch);
    }
}

fn key(node: &str, epoch: u64, user: u8) -> TestKey {
    TestKey(node.into(), Epoch(epoch), user)
}

fn granted(waiting: Result<Acquisition<TestKey, Connection>, AcquireError>) -> PoolGrant<TestKey, Connection> {
    match waiting {
        Ok(Acquisition::Granted(grant)) => grant,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn the_pool_is_lifo_and_hands_out_only_matching_connections() {
    let world = World::new(4, 4, 8);
    let (ada, bob) = (key("m1", 1, 1), key("m1", 1, 2));
    let [first, second] = [0, 1].map(|_| world.connected(&ada, granted(world.try_take(&ada))));
    let warm = second.1.quiet.clone();
    world.pool.put(first.0, ada.clone(), first.1);
    world.pool.put(second.0, ada.clone(), second.1);
    assert!(matches!(world.pool.take(&bob).await, Ok(PoolGrant::Dial(_))));
    let Ok(PoolGrant::Idle(_, connection)) = world.pool.take(&ada).await else {
        panic!("there was one");
    };
    assert!(Arc::ptr_eq(&connection.quiet, &warm));
}

#[tokio::test]
async fn waiters_make_others_release_and_are_served_in_order() {
    let world = World::new(1, 4, 8);
    let (ada, bob) = (key("m1", 1, 1), key("m1", 1, 2));
    let (permit, connection) = world.connected(&ada, granted(world.try_take(&ada)));
    assert!(!permit.has_waiters());
    let (Ok(Acquisition::Queued(mut one)), Ok(Acquisition::Queued(mut two))) =
        (world.try_take(&ada), world.try_take(&bob))
    else {
        panic!("there is only one permit");
    };
    assert!(permit.has_waiters());
    assert_eq!(world.pool.counts().read(), (0, 1, 2));
    world.pool.put(permit, ada.clone(), connection);
    let Ok(PoolGrant::Idle(permit, connection)) = one.try_recv() else {
        panic!("handed over");
    };
    assert!(two.try_recv().is_err() && permit.has_waiters());
    // The connection does not match the next session, which gets its permit instead.
    world.pool.put(permit, ada, connection);
    let Ok(PoolGrant::Dial(dial)) = two.try_recv() else {
        panic!("a permit");
    };
    assert_eq!(world.living.load(Ordering::Relaxed), 0);
    assert!(!dial.succeeded().has_waiters());
}

#[tokio::test]
async fn while_the_window_is_full_returned_connections_serve_waiters() {
    let world = World::new(100, 4, 8);
    let (ada, bob) = (key("m1", 1, 1), key("m1", 1, 2));
    let mut dialling: Vec<_> = (0..8).map(|_| granted(world.try_take(&ada))).collect();
    let (Ok(Acquisition::Queued(mut one)), Ok(Acquisition::Queued(mut two)), Ok(Acquisition::Queued(mut three))) =
        (world.try_take(&bob), world.try_take(&ada), world.try_take(&ada))
    else {
        panic!("eight dials are under way");
    };
    // The first success lets two more dial, by the order in which they came.
    let (permit, connection) = world.connected(&ada, dialling.pop().unwrap());
    assert!(permit.has_waiters());
    assert!(matches!(one.try_recv(), Ok(PoolGrant::Dial(_))));
    assert!(matches!(two.try_recv(), Ok(PoolGrant::Dial(_))));
    // `one` and `two` were dropped: there is room for the third.
    assert!(matches!(three.try_recv(), Ok(PoolGrant::Dial(_))));
    dialling.push(granted(world.try_take(&ada)));
    dialling.push(granted(world.try_take(&ada)));
    let (Ok(Acquisition::Queued(mut other)), Ok(Acquisition::Queued(mut same))) =
        (world.try_take(&bob), world.try_take(&ada))
    else {
        panic!("nine dials are under way");
    };
    world.pool.put(permit, ada, connection);
    assert!(other.try_recv().is_err(), "it does not match");
    assert!(
        matches!(same.try_recv(), Ok(PoolGrant::Idle(..))),
        "it matches a later waiter"
    );
    let Some(PoolGrant::Dial(failed)) = dialling.pop() else {
        panic!("a dial");
    };
    failed.failed();
    assert!(other.try_recv().is_err(), "the window has shrunk");
    assert_eq!(world.pool.dial_limit(&"m1".into()), 4);
    dialling.truncate(3);
    assert!(matches!(other.try_recv(), Ok(PoolGrant::Dial(_))));
}

#[tokio::test]
async fn a_cancelled_waiter_loses_nothing_for_the_next() {
    let world = World::new(1, 4, 8);
    let ada = key("m1", 1, 1);
    let permit = granted(world.try_take(&ada));
    let (Ok(Acquisition::Queued(gone)), Ok(Acquisition::Queued(mut stays))) =
        (world.try_take(&ada), world.try_take(&ada))
    else {
        panic!("there is only one permit");
    };
    drop(gone);
    drop(permit);
    assert!(stays.try_recv().is_ok());
}

#[tokio::test]
async fn waits_are_bounded_in_number_and_time_and_end_with_the_epoch() {
    let world = World::new(1, 4, 8);
    let ada = key("m1", 1, 1);
    let _permit = granted(world.try_take(&ada));
    let waiting: Vec<_> = (0..4).map(|_| world.try_take(&ada).unwrap()).collect();
    assert_eq!(world.pool.take(&ada).await.unwrap_err(), AcquireError::QueueFull(4));
    drop(waiting);
    let with_timeout = |wait_ms| Pooling {
        wait_ms,
        max_backends: 1,
        ..Pooling::default()
    };
    world.set(with_timeout(1));
    assert!(matches!(world.pool.take(&ada).await, Err(AcquireError::TimedOut(_))));
    world.set(with_timeout(3_600_000));
    let cut = async {
        tokio::task::yield_now().await;
        world.cut(Epoch(2));
    };
    let (taken, ()) = tokio::join!(world.pool.take(&ada), cut);
    assert_eq!(taken.unwrap_err(), AcquireError::EpochEnded(Epoch(1)));
    assert_eq!(
        world.pool.take(&ada).await.unwrap_err(),
        AcquireError::EpochEnded(Epoch(1))
    );
}

#[tokio::test]
async fn a_server_with_too_many_connections_makes_sessions_wait_for_each_other() {
    let world = World::new(4, 4, 8);
    let ada = key("m1", 1, 1);
    let (permit, connection) = world.connected(&ada, granted(world.try_take(&ada)));
    let PoolGrant::Dial(refused) = granted(world.try_take(&ada)) else {
        panic!("a permit");
    };
    refused.server_full();
    let Ok(Acquisition::Queued(mut waits)) = world.try_take(&ada) else {
        panic!("it would be refused again");
    };
    assert!(permit.has_waiters());
    world.pool.put(permit, ada.clone(), connection);
    let Ok(PoolGrant::Idle(permit, _)) = waits.try_recv() else {
        panic!("handed over");
    };
    // The next sweep allows another attempt.
    let Ok(Acquisition::Queued(mut tries)) = world.try_take(&ada) else {
        panic!("still crowded");
    };
    world.pool.sweep(|_, _, _| true);
    assert!(matches!(tries.try_recv(), Ok(PoolGrant::Dial(_))));
    drop(permit);
}

#[tokio::test]
async fn idle_connections_end_with_their_epoch_their_server_and_the_router() {
    let world = World::new(8, 8, 8);
    let stop = CancellationToken::new();
    let tasks = tokio_util::task::TaskTracker::new();
    tasks.spawn(world.pool.clone().keep(stop.clone()));
    tasks.close();
    for epoch in [1, 2, 3] {
        let key = key("m1", epoch, 1);
        let (permit, connection) = world.connected(&key, granted(world.try_take(&key)));
        world.pool.put(permit, key, connection);
    }
    world.min_epoch.send_replace(Epoch(3));
    while world.living.load(Ordering::Relaxed) > 1 {
        tokio::task::yield_now().await;
    }
    // A connection that is dead, or released after its epoch, is not pooled.
    let late = key("m1", 3, 1);
    let (permit, connection) = world.connected(&late, granted(world.try_take(&late)));
    connection.quiet.store(false, Ordering::Relaxed);
    world.pool.put(permit, late.clone(), connection);
    let (permit, connection) = world.connected(&late, granted(world.try_take(&late)));
    world.pool.put(permit, late, connection);
    stop.cancel();
    tasks.wait().await;
    assert_eq!(world.living.load(Ordering::Relaxed), 0);
    assert_eq!(world.pool.counts().read(), (0, 0, 0));
}

#[test]
fn idle_time_is_measured_from_the_release() {
    let world = World::new(4, 4, 8);
    let ada = key("m1", 1, 1);
    let (permit, connection) = world.connected(&ada, granted(world.try_take(&ada)));
    permit.put(ada, connection, Moment::from_micros(5));
    world.pool.sweep(|_, _, since| since == Moment::from_micros(5));
    assert_eq!(world.pool.counts().read(), (1, 1, 0));
}
