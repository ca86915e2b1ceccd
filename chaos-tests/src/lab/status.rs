//! `quorate status --json`, as a program reads it.

use anyhow::{Context as _, Result};
use serde::Deserialize;

#[derive(Deserialize)]
struct Status {
    clusters: Vec<ClusterStatus>,
}

/// One cluster.
#[derive(Debug, Clone, Deserialize)]
pub struct ClusterStatus {
    /// Its epoch.
    pub epoch: u64,
    /// `open`, `revoking`, …
    pub phase: String,
    /// Who leads.
    pub primary: Option<String>,
    /// The nodes.
    pub nodes: Vec<NodeStatus>,
    /// Who may acknowledge.
    pub ack_set: Vec<String>,
    /// The supervisors.
    pub supervisors: Vec<SupervisorStatus>,
    /// What would happen if the primary's machine were lost now.
    pub forecast: ForecastStatus,
    /// Defects and warnings.
    pub alarms: Vec<String>,
}

/// What would happen if the primary's machine were lost now.
#[derive(Debug, Clone, Deserialize)]
pub struct ForecastStatus {
    /// How long the best candidate must still apply before it can open, in milliseconds.
    pub applying_ms: u64,
}

/// One node.
#[derive(Debug, Clone, Deserialize)]
pub struct NodeStatus {
    /// Its id.
    pub id: String,
    /// `primary`, `replica` or `none`.
    pub role: String,
    /// `healthy`, `down`, …
    pub state: String,
    /// What it has applied.
    pub gtid: String,
    /// How far behind it is, in milliseconds.
    #[serde(default)]
    pub lag_ms: Option<u64>,
    /// Why it is judged so.
    #[serde(default)]
    pub note: String,
    /// Its rebuild, while one is in progress.
    #[serde(default)]
    pub rebuild: Option<RebuildStatus>,
}

/// How far a rebuild is.
#[derive(Debug, Clone, Deserialize)]
pub struct RebuildStatus {
    /// Where the copy comes from, once it has begun.
    pub from: Option<String>,
    /// Bytes received.
    pub copied: u64,
    /// Bytes to receive, 0 until it is known.
    pub total: u64,
}

/// One supervisor.
#[derive(Debug, Clone, Deserialize)]
pub struct SupervisorStatus {
    /// Its id.
    pub id: String,
    /// `leader`, `follower`, …
    pub role: String,
}

impl ClusterStatus {
    /// Open, one primary, every other node a healthy replica that may acknowledge.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.is_whole_but_for(&[])
    }

    /// As [`Self::is_whole`], but nodes may be in one of these states instead.
    #[must_use]
    pub fn is_whole_but_for(&self, states: &[&str]) -> bool {
        self.phase == "open"
            && self.primary.is_some()
            && self
                .nodes
                .iter()
                .all(|node| node.state == "healthy" || states.contains(&node.state.as_str()))
            && self.nodes.iter().filter(|node| node.role == "primary").count() == 1
            && self.ack_set.len().saturating_add(1) == self.nodes.len()
    }

    /// The supervisors that vote and do not lead.
    #[must_use]
    pub fn followers(&self) -> Vec<&str> {
        let followers = self.supervisors.iter().filter(|it| it.role == "follower");
        followers.map(|it| it.id.as_str()).collect()
    }

    /// The leading supervisor, if one is known.
    #[must_use]
    pub fn leader(&self) -> Option<&str> {
        self.supervisors
            .iter()
            .find(|s| s.role == "leader")
            .map(|s| s.id.as_str())
    }
}

pub(super) fn parse(text: &[u8]) -> Result<ClusterStatus> {
    let status: Status = serde_json::from_slice(text).context("parsing the status")?;
    status.clusters.into_iter().next().context("no cluster in the status")
}
