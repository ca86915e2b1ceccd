//! Three supervisors and a router for one Redis Cluster.

use std::ops::Deref;
use std::path::Path;

use anyhow::{Context as _, Result};
use quorate_api::rest::RedisStatus;
use serde_json::json;

use super::Layout;
use crate::group::{Group, address};

/// The supervisors and the router, which are killed on drop.
#[derive(Debug)]
pub struct Control {
    /// `host:port` where the router serves Redis.
    pub router: String,
    group: Group,
}

impl Deref for Control {
    type Target = Group;

    fn deref(&self) -> &Group {
        &self.group
    }
}

impl Control {
    pub(super) fn start(binary: &Path, folder: &Path, nodes: &[String], layout: &Layout) -> Result<Self> {
        let clusters = |_: &str| json!({"cache": {"nodes": nodes, "policy": layout.policy, "grace": layout.grace}});
        let (mut group, router) = (Group::start(binary, folder, "redis", clusters)?, address()?);
        // Redis alone needs that long.
        group.route("redis", &json!({"nodes": nodes, "listen": router, "wait_ms": 28_000}))?;
        Ok(Self { router, group })
    }

    /// Kills all supervisors, and starts them again.
    ///
    /// # Errors
    /// If one cannot be started.
    pub fn restart_supervisors(&mut self) -> Result<()> {
        self.group.restart()
    }

    /// Kills the router, and starts it again with these `NAME=value` in its environment.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn restart_router(&mut self, environment: &[String]) -> Result<()> {
        self.group.restart_router(environment)
    }

    /// Which supervisor leads, from 0, and how it sees the cluster.
    ///
    /// # Errors
    /// If none leads.
    pub fn leader(&self) -> Result<(usize, RedisStatus)> {
        let (nth, status) = self.status()?;
        Ok((
            nth,
            status
                .redis
                .into_iter()
                .next()
                .context("the leader has not polled the cluster yet")?,
        ))
    }

    /// The steps that all supervisors have executed, as their logs have them.
    ///
    /// # Errors
    /// If a log cannot be read.
    pub fn steps(&self) -> Result<Vec<String>> {
        self.logged("repaired a Redis Cluster")
    }
}
