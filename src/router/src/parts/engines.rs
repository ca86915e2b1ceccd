//! Starts the Redis, S3 and inference listeners, one for each configuration section.

use std::sync::Arc;

use quorate_api::rest::EngineView;
use quorate_api::restart::{CHECK_INTERVAL, Restart};
use quorate_router_core::config::{LiveRedisConfig, S3Side};
use quorate_router_core::connection_limit::ConnectionLimit;
use quorate_router_inference::Protocol;
use quorate_router_redis::metrics::RedisMetrics;
use quorate_router_redis::{Files, Redis, listener_modes};
use quorate_router_s3::metrics::S3Metrics;
use quorate_router_s3::{Cache, S3};
use tokio::net::TcpListener;

use super::Components;
use crate::inference::InferenceResources;
use crate::sockets::RedisSockets;

impl Components {
    /// Serves every entry of `redis`. `limits.max_connections` counts their clients together.
    pub(crate) fn start_redis(&self, files: Vec<Files>, sockets: Vec<RedisSockets>, restart: Restart) {
        let addresses = Vec::from_iter(self.config.load().redis.iter().map(|section| section.listen));
        let metrics = self.metrics.per_listener(&addresses, RedisMetrics::register);
        let connection_limit = Arc::default();
        let mut served = Vec::new();
        for (((section, files), sockets), metrics) in self.redis.iter().zip(files).zip(sockets).zip(metrics) {
            served.push(self.serve_redis(section, files, sockets, metrics, &connection_limit));
        }
        let reporting = async move {
            while !served.is_empty() {
                tokio::time::sleep(CHECK_INTERVAL).await;
                restart.set_unguarded_scripts(served.iter().any(|it| it.has_unguarded_scripts()));
            }
        };
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(reporting));
    }

    /// Serves every entry of `s3`. `limits.max_connections` counts their clients together.
    pub(crate) fn start_s3(&self, sockets: Vec<TcpListener>) {
        let config = self.config.load();
        let addresses = Vec::from_iter(config.s3.iter().map(|section| section.listen));
        let metrics = self.metrics.per_listener(&addresses, S3Metrics::register);
        let connection_limit = Arc::default();
        for ((section, socket), metrics) in config.s3.iter().zip(sockets).zip(metrics) {
            self.serve_s3(section, socket, metrics, &connection_limit);
        }
    }

    pub(crate) fn start_inference(&self, sockets: Vec<(Protocol, TcpListener)>) {
        let Some(route) = &self.inference else { return };
        let resources = InferenceResources {
            config: self.config.clone(),
            workers: self.workers.clone(),
            tasks: self.tasks.clone(),
            clients: self.clients.clone(),
            stopping: self.accepting.clone(),
            stopped: self.stopped.clone(),
        };
        resources.start(route, sockets);
    }

    fn serve_redis(
        &self,
        section: &LiveRedisConfig,
        files: Files,
        sockets: RedisSockets,
        metrics: Arc<RedisMetrics>,
        connection_limit: &Arc<ConnectionLimit>,
    ) -> Arc<Redis> {
        let redis = Redis::start(
            section.clone(),
            files,
            self.redis_maps.subscribe(),
            metrics,
            self.outcomes.recorder(EngineView::Redis, &section.load().nodes),
            &self.tasks,
            [&self.stop, &self.stopping, &self.stopped],
        );
        let (store, cache) = listener_modes(&section.load());
        let sockets = [("redis", Some(sockets.store), store), ("cache", sockets.cache, cache)];
        for (name, socket, mode) in sockets {
            let Some(socket) = socket else { continue };
            let listener = self.listener(name, socket, connection_limit);
            let redis = redis.clone();
            let serve = move |client, connection_permit| redis.clone().serve(client, connection_permit, mode);
            self.tasks
                .spawn(listener.run(self.clients.clone(), self.accepting.clone(), serve));
        }
        redis
    }

    fn serve_s3(
        &self,
        section: &S3Side,
        socket: TcpListener,
        metrics: Arc<S3Metrics>,
        connection_limit: &Arc<ConnectionLimit>,
    ) {
        let opened = section.cache.as_ref().map(|cache| Cache::open(cache, &self.tasks));
        let cache = opened.transpose().unwrap_or_else(|error| {
            tracing::error!(%error, "`s3.cache.dir` cannot be used: the object cache is disabled");
            None
        });
        let s3 = S3::start(
            section,
            &self.identity,
            cache,
            metrics,
            &self.outcomes,
            &self.tasks,
            [&self.stop, &self.stopping, &self.stopped],
        );
        let reporting = s3.clone().report_listing_faults(self.listing_faults.clone());
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(reporting));
        let listener = self.listener("s3", socket, connection_limit);
        let serve = move |client, connection_permit| s3.clone().serve(client, connection_permit);
        self.tasks
            .spawn(listener.run(self.clients.clone(), self.accepting.clone(), serve));
    }
}
