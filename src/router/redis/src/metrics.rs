//! The Redis router's metrics.

use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};

/// Metric handles, registered once.
pub struct RedisMetrics {
    /// Connected clients.
    pub clients: Gauge,
    /// Slots that have an owner.
    pub(crate) slots: Gauge,
    /// Commands that a node redirected.
    pub(crate) redirected: Counter,
    /// Commands that waited for a master.
    pub(crate) parked: Counter,
    /// Commands with an unknown outcome.
    pub(crate) uncertain: Counter,
    /// Replicated writes that were refused before they were sent.
    pub(crate) unreplicated: Counter,
    /// Misses and other fallback replies that the `redis.cache` listener gave because no node was available.
    pub(crate) missed: Counter,
    /// Clients that exceeded a buffer limit.
    pub(crate) evicted: Counter,
    /// Bytes that count towards the limits.
    pub(crate) buffered: Gauge,
    /// Subscribers that may have missed messages.
    pub(crate) subscriptions_lost: Counter,
}

impl std::fmt::Debug for RedisMetrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RedisMetrics").finish_non_exhaustive()
    }
}

impl RedisMetrics {
    /// Registers the metrics with the installed recorder.
    pub fn register() -> Self {
        Self {
            clients: gauge!("quorate_router_redis_clients"),
            slots: gauge!("quorate_router_redis_slots"),
            redirected: counter!("quorate_router_redis_redirected_total"),
            parked: counter!("quorate_router_redis_waited_total"),
            uncertain: counter!("quorate_router_redis_uncertain_total"),
            unreplicated: counter!("quorate_router_redis_replicated_refused_total"),
            missed: counter!("quorate_router_redis_missed_total"),
            evicted: counter!("quorate_router_redis_evicted_clients_total"),
            buffered: gauge!("quorate_router_redis_buffered_bytes"),
            subscriptions_lost: counter!("quorate_router_redis_subscriptions_lost_total"),
        }
    }
}

/// Registers the metrics' help texts.
pub fn describe() {
    describe_gauge!("quorate_router_redis_clients", "Redis clients that are connected.");
    describe_gauge!(
        "quorate_router_redis_slots",
        "Slots of the Redis Cluster that have a master, of 16384."
    );
    describe_gauge!(
        "quorate_router_redis_buffered_bytes",
        "Bytes that count towards `redis.total_buffer_mib`."
    );
    describe_counter!(
        "quorate_router_redis_evicted_clients_total",
        "Redis clients that were disconnected for exceeding a buffer limit."
    );
    describe_counter!(
        "quorate_router_redis_subscriptions_lost_total",
        "Pub/Sub connections to Redis nodes that were lost. Their clients were disconnected."
    );
    describe_counter!(
        "quorate_router_redis_redirected_total",
        "Redis commands that a node redirected."
    );
    describe_counter!(
        "quorate_router_redis_waited_total",
        "Redis commands that waited for a master."
    );
    describe_counter!(
        "quorate_router_redis_uncertain_total",
        "Redis commands whose master was lost before it answered, and that could not be repeated; also replicated writes that no replica confirmed."
    );
    describe_counter!(
        "quorate_router_redis_replicated_refused_total",
        "Writes with `durability: replicated` that were refused for lack of an eligible replica, except blocking commands."
    );
    describe_counter!(
        "quorate_router_redis_missed_total",
        "Cache misses that `redis.cache` returned because no node was available."
    );
}
