//! Applies configuration changes while serving.
//!
//! Limits, reads, pooling, the supervisors' addresses and `redis` (except its listeners) take effect immediately. The
//! other settings define the router's identity or resources that it has opened, and take effect at the next start. A
//! start that takes over from the running process loses no connection.

use std::sync::Arc;

use quorate_api::clock::Clock;
use quorate_api::restart::{Cause, Restart};
use quorate_router_core::config::{LiveConfig, LiveRedisConfig, OneOrMany, RedisSide};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::Config;

/// Applies changes until `stop`.
pub(crate) async fn apply_changes(
    live: LiveConfig,
    redis: Vec<LiveRedisConfig>,
    mut changes: watch::Receiver<Config>,
    restart: Restart,
    stop: CancellationToken,
) {
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            changed = changes.changed() => if changed.is_err() { return },
        }
        let wanted = changes.borrow_and_update().clone();
        if let Err(error) = wanted.check() {
            tracing::error!(%error, "the changed configuration cannot be used; the present one stays");
            continue;
        }
        let (next, needs_restart) = merged(&live.load(), wanted);
        restart.set(Cause::Settings, !needs_restart.is_empty());
        if !needs_restart.is_empty() {
            let fields = needs_restart.join(", ");
            tracing::warn!(
                fields,
                "changed, but these take effect with the next start (`quorate route --take-over`)"
            );
        }
        if next == **live.load() {
            continue;
        }
        for (entry, section) in redis.iter().zip(next.redis_entries()) {
            entry.store(Arc::new(section));
        }
        live.store(Arc::new(next));
        tracing::info!(at = Clock.unix().0, "the changed configuration is in effect");
    }
}

/// Returns the configuration to apply, and the changed fields that need a restart.
fn merged(current: &Config, wanted: Config) -> (Config, Vec<&'static str>) {
    // Destructured exhaustively, so that a new setting does not compile until it is handled here.
    let Config {
        router,
        cluster,
        mariadb,
        supervisors,
        listen,
        tls,
        enrolment,
        state_file,
        threads,
        limits,
        reads,
        pool,
        service,
        credentials_file,
        client_tls,
        self_signed_tls,
        server,
        local_infile,
        redis,
        s3,
        inference,
    } = wanted;
    let listeners = |section: &RedisSide| (section.listen, section.cache);
    let needs_restart = [
        ("router", router != current.router),
        ("cluster", cluster != current.cluster),
        ("mariadb", mariadb != current.mariadb),
        ("listen", listen != current.listen),
        ("tls", tls != current.tls),
        ("enrolment", enrolment != current.enrolment),
        ("state_file", state_file != current.state_file),
        ("threads", threads != current.threads),
        ("service", service != current.service),
        ("credentials_file", credentials_file != current.credentials_file),
        ("client_tls", client_tls != current.client_tls),
        ("self_signed_tls", self_signed_tls != current.self_signed_tls),
        ("server", server != current.server),
        ("local_infile", local_infile != current.local_infile),
        ("redis", redis.len() != current.redis.len()),
        (
            "redis.listen, redis.cache",
            redis.len() == current.redis.len()
                && redis
                    .iter()
                    .any(|new| current.redis.iter().all(|old| listeners(old) != listeners(new))),
        ),
        ("s3", s3 != current.s3),
        ("inference", inference != current.inference),
    ];
    let next = Config {
        redis: merged_redis(&current.redis, &redis),
        supervisors,
        limits,
        reads,
        pool,
        ..current.clone()
    };
    let needs_restart = needs_restart
        .into_iter()
        .filter_map(|(field, changed)| changed.then_some(field));
    (next, needs_restart.collect())
}

/// Merges the `redis` sections of the configuration (`RedisSide`). Several entries are matched by `listen`, not by
/// position: reordering the list must not point a listener at another cluster.
fn merged_redis(current: &[RedisSide], wanted: &[RedisSide]) -> OneOrMany<RedisSide> {
    let is_single = current.len() == 1 && wanted.len() == 1;
    let merge = |(index, old): (usize, &RedisSide)| {
        // The same position comes first, since several entries may have port 0.
        let mut candidates = wanted.get(index).into_iter().chain(wanted);
        let new = candidates.find(|new| is_single || new.listen == old.listen);
        RedisSide {
            listen: old.listen,
            cache: old.cache,
            ..new.unwrap_or(old).clone()
        }
    };
    current.iter().enumerate().map(merge).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_testkit::minimal_router_config;

    #[test]
    fn limits_change_and_addresses_stay_until_the_next_start() {
        let current: Config = serde_json::from_value(minimal_router_config()).unwrap();
        let mut wanted = current.clone();
        wanted.limits.max_connections = 7;
        wanted.reads.max_lag_ms = 9;
        wanted.pool.idle_max = 0;
        wanted.listen.rw = "127.0.0.1:9".parse().unwrap();
        wanted.threads = 3;
        let (next, needs_restart) = merged(&current, wanted.clone());
        assert_eq!(needs_restart, ["listen", "threads"]);
        assert_eq!(
            (next.limits.clone(), next.reads.clone(), next.pool.clone()),
            (wanted.limits, wanted.reads, wanted.pool)
        );
        assert_eq!((next.listen, next.threads), (current.listen, current.threads));
    }

    #[test]
    fn reordering_or_removing_entries_moves_no_listener_to_another_cluster() {
        let section =
            |node: &str, port: u16| RedisSide::with_defaults(vec![node.to_owned()], ([127, 0, 0, 1], port).into());
        let current = [section("a:1", 1), section("b:1", 2)];
        for wanted in [vec![section("b:2", 2), section("a:1", 1)], vec![section("b:2", 2)]] {
            assert_eq!(*merged_redis(&current, &wanted), [section("a:1", 1), section("b:2", 2)]);
        }
    }

    #[test]
    fn redis_settings_are_reloaded_except_the_listeners() {
        let mut current: Config = serde_json::from_value(minimal_router_config()).unwrap();
        let section = |node: &str, listen: &str| {
            OneOrMany::from(vec![RedisSide::with_defaults(
                vec![node.to_owned()],
                listen.parse().unwrap(),
            )])
        };
        current.redis = section("a:1", "127.0.0.1:1");
        let change = |redis| {
            let (next, needs_restart) = merged(
                &current,
                Config {
                    redis,
                    ..current.clone()
                },
            );
            (next.redis, needs_restart)
        };
        assert_eq!(
            change(section("b:1", "127.0.0.1:2")),
            (section("b:1", "127.0.0.1:1"), vec!["redis.listen, redis.cache"])
        );
        assert_eq!(change(OneOrMany::default()), (current.redis.clone(), vec!["redis"]));
    }
}
