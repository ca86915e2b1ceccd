//! Builds a node's view from its replies to a poll.
//!
//! `CLUSTER NODES` has a line for every node, so the lists of a thousand nodes total over 100 MB. In a large cluster it
//! is requested only from a sample of the nodes, which changes with each poll, and from every node that they disagree
//! about.

use quorate_model::redis::{NodeId, NodeLine, NodeTable, SlotSet, View};

use crate::ParseError;
use crate::parse::{Info, aof_write_failed, nodes, replication, write_refusal};

/// With up to this many addresses, all nodes are sampled.
const SMALL_MAX: usize = 32;
/// The number of sampled nodes in one poll of a larger cluster.
const SAMPLE_SIZE: usize = 9;
/// If fewer sampled nodes reply, `CLUSTER NODES` is requested from all nodes.
const SAMPLE_SIZE_MIN: usize = 3;

/// The sample of this round, spread evenly over the addresses; `None` in a small cluster, where all nodes are sampled.
#[must_use]
pub fn sample_nodes(addresses: &[String], round: usize) -> Option<Vec<String>> {
    let stride = addresses.len().div_ceil(SAMPLE_SIZE);
    (addresses.len() > SMALL_MAX).then(|| addresses.iter().skip(round % stride).step_by(stride).cloned().collect())
}

/// A node's replies to a poll, except for `CLUSTER NODES`.
#[derive(Debug, Clone)]
pub struct PollReplies {
    /// `CLUSTER MYID`.
    pub id: NodeId,
    /// `CLUSTER INFO`.
    pub cluster: String,
    /// `INFO server replication memory persistence stats`.
    pub info: String,
    /// `DBSIZE`.
    pub keys: u64,
    /// `TIME`, in milliseconds since 1970.
    pub at_unix_ms: u64,
}

impl PollReplies {
    /// The view of the node polled at `address`, given its reply to `CLUSTER NODES`.
    ///
    /// # Errors
    /// A line of that reply cannot be parsed.
    pub fn full_view(&self, listed: &str, address: &str) -> Result<View, ParseError> {
        Ok(self.view(nodes(listed, address)?))
    }

    /// The view without `CLUSTER NODES`. `None` unless the sampled views agree on the node and its own replies are
    /// consistent with them.
    #[must_use]
    pub fn partial_view(&self, sample_nodes: &[View], address: &str) -> Option<View> {
        let (first, others) = sample_nodes
            .split_first()
            .filter(|_| sample_nodes.len() >= SAMPLE_SIZE_MIN)?;
        let reported = first.nodes.get(&self.id).filter(|line| !line.myself)?;
        let is_same = |line: &NodeLine| {
            (&line.role, &line.slots, &line.address) == (&reported.role, &reported.slots, &reported.address)
        };
        if !others.iter().all(|view| view.nodes.get(&self.id).is_some_and(is_same)) {
            return None;
        }
        let master = reported.master().and_then(|master| first.nodes.get(master));
        let line = |reported: &NodeLine| {
            let myself = reported.id == self.id;
            (
                reported.id.clone(),
                NodeLine {
                    myself,
                    ..reported.clone()
                },
            )
        };
        let view = self.view([reported].into_iter().chain(master).map(line).collect());
        let is_consistent = match master {
            Some(master) => view.replication.is_in_sync() && view.replication.source == master.address,
            None => view.replication.source.is_none() && !reported.slots.is_empty(),
        };
        (is_consistent && view.cluster_ok && reported.address.as_deref() == Some(address)).then_some(View {
            is_partial: true,
            ..view
        })
    }

    fn view(&self, nodes: NodeTable) -> View {
        let (cluster, info) = (Info::of(&self.cluster), Info::of(&self.info));
        let valkey = info.text("valkey_version");
        let version = valkey.or_else(|| info.text("redis_version")).unwrap_or_default();
        View {
            id: self.id.clone(),
            run_id: info.text("run_id").unwrap_or_default().to_owned(),
            nodes,
            is_partial: false,
            cluster_ok: cluster.text("cluster_state") == Some("ok"),
            current_epoch: cluster.number("cluster_current_epoch").unwrap_or(0),
            replication: replication(&info),
            keys: self.keys,
            commands: info.number("total_commands_processed").unwrap_or(0),
            version: version.to_owned(),
            valkey: valkey.is_some(),
            migration_active: false,
            write_refusal: write_refusal(&info),
            aof_write_failed: aof_write_failed(&info),
            without_agent: false,
            requires_coverage: false,
            users: None,
            disk_percent: None,
            stranded_slots: SlotSet::default(),
            at_unix_ms: self.at_unix_ms,
        }
    }
}
