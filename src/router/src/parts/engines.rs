//! The engines beside MySQL.

use std::sync::Arc;

use tokio::net::TcpListener;

use super::Parts;
use crate::config::{RedisSide, S3Side};
use crate::core::room::Room;
use crate::redis::{Files, Redis, manners};
use crate::s3::{Cache, S3};
use crate::sockets::RedisSockets;

impl Parts {
    /// The listeners for Redis clients, and who looks at the cluster.
    pub(crate) fn start_redis(&self, side: &RedisSide, files: Files, sockets: RedisSockets) {
        let redis = Redis::start(
            self.config.clone(),
            files,
            self.redis_maps.subscribe(),
            self.metrics.redis.clone(),
            &self.tasks,
            [&self.stop, &self.stopping, &self.stopped],
        );
        let room = Arc::new(Room::default());
        let (store, cache) = manners(side);
        let sockets = [("redis", sockets.store, store), ("cache", sockets.cache, cache)];
        for (name, socket, manner) in sockets {
            let Some(socket) = socket else { continue };
            let listener = self.listener(name, socket, &room);
            let redis = redis.clone();
            let serve = move |client, slot| redis.clone().serve(client, slot, manner);
            self.tasks
                .spawn(listener.run(self.clients.clone(), self.accepting.clone(), serve));
        }
    }

    /// The listener for S3 clients, and who looks at the gateways.
    pub(crate) fn start_s3(&self, side: &S3Side, socket: TcpListener) {
        let opened = side.cache.as_ref().map(|cache| Cache::open(cache, &self.tasks));
        let cache = opened.transpose().unwrap_or_else(|error| {
            tracing::error!(%error, "`s3.cache.dir` cannot be used: nothing is kept for the time when the store is away");
            None
        });
        let s3 = S3::start(
            side,
            &self.identity,
            cache,
            self.metrics.s3.clone(),
            &self.tasks,
            [&self.stop, &self.stopping, &self.stopped],
        );
        let listener = self.listener("s3", socket, &Arc::new(Room::default()));
        let serve = move |client, slot| s3.clone().serve(client, slot);
        self.tasks
            .spawn(listener.run(self.clients.clone(), self.accepting.clone(), serve));
    }
}
