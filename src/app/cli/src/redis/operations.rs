//! The arguments of the commands that change a Redis Cluster.

use clap::{Args, Subcommand, ValueEnum};
use quorate_api::rest::{
    RedisAddRequest, RedisFixRequest, RedisRebalanceRequest, RedisRemoveRequest, RedisReshardRequest,
    RedisRollbackRequest, RedisSwitchoverRequest,
};
use quorate_model::redis::{Policy, SlotSet};
use quorate_output::{Exit, Problem};
use quorate_supervisor::redis::operation::Operation;

use super::target::Target;
use crate::operation::ApiOptions;

#[derive(Debug, Args)]
pub(super) struct Common {
    #[command(flatten)]
    pub(super) target: Target,
    #[command(flatten)]
    pub(super) supervisors: ApiOptions,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// Make all repairs that lose no data, and list what needs a decision
    #[command(visible_alias = "repair")]
    Fix {
        #[command(flatten)]
        common: Common,
        /// What to do where a master is dead and no replica has all of its data
        #[arg(long, value_enum, default_value = "store")]
        policy: PolicyOption,
    },
    /// Promote a master's replica without losing writes
    Switchover {
        /// The master: its address, or the start of its ID
        #[arg(value_name = "NODE")]
        node: String,
        #[command(flatten)]
        common: Common,
        /// The replica [default: the most advanced one]
        #[arg(long, value_name = "NODE")]
        to: Option<String>,
    },
    /// Give every master its share of the slots, while clients are served
    Rebalance {
        #[command(flatten)]
        common: Common,
        /// A master's weight instead of 1; 0 leaves it without slots. Can be repeated
        #[arg(long = "weight", value_name = "NODE=N")]
        weights: Vec<String>,
    },
    /// Migrate slots to one master, while clients are served
    Reshard {
        #[command(flatten)]
        common: Common,
        /// The target master: its address, or the start of its ID
        #[arg(long, value_name = "NODE")]
        to: String,
        /// How many slots
        #[arg(long, value_name = "N", required_unless_present = "range")]
        slots: Option<usize>,
        /// A source master [default: all others, the one with the most slots first]
        #[arg(long, value_name = "NODE", conflicts_with = "range")]
        from: Vec<String>,
        /// These slots, for example `0-99 5000`
        #[arg(long, value_name = "SLOTS", conflicts_with = "slots")]
        range: Option<SlotSet>,
    },
    /// Return half-migrated slots and their keys to the source master
    Rollback {
        #[command(flatten)]
        common: Common,
        /// Continue even if migrated keys read as missing until they are back, as on Valkey. Stop the slots' clients first
        #[arg(long)]
        offline: bool,
    },
    /// Add an empty server to a cluster, as a replica or as a master
    Add {
        /// `host:port` of an empty server that runs with `cluster-enabled yes`
        #[arg(value_name = "NEW")]
        new: String,
        #[command(flatten)]
        common: Common,
        /// Make it a master, and give it its share of the slots
        #[arg(long)]
        master: bool,
        /// Its master [default: the one with the fewest replicas]
        #[arg(long, value_name = "NODE", conflicts_with = "master")]
        replica_of: Option<String>,
        /// Delete all its data first. It must not be a member of the cluster
        #[arg(long)]
        delete_its_data: bool,
    },
    /// Remove a server from its cluster and empty it; a master's slots are migrated first
    Remove {
        /// Its address, or the start of its ID
        #[arg(value_name = "NODE")]
        node: String,
        #[command(flatten)]
        common: Common,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum PolicyOption {
    /// Leave its slots unserved until the data is back
    Store,
    /// Give the missing data up, and serve its slots with what is left
    Cache,
}

/// An operation with the given fields and those that every request has.
macro_rules! request {
    ($common:ident, $variant:ident($body:ident: $($field:ident),+)) => {{
        let body = $body { cluster: None, why: $common.supervisors.why(), dry_run: $common.dry_run, $($field),+ };
        (Operation::$variant(body), $common)
    }};
}

impl Verb {
    pub(super) fn request(self) -> Result<(Operation, Common), Problem> {
        Ok(match self {
            Self::Fix { common, policy } => {
                let policy = match policy {
                    PolicyOption::Store => Policy::Store,
                    PolicyOption::Cache => Policy::Cache,
                };
                request!(common, Fix(RedisFixRequest: policy))
            }
            Self::Switchover { node, common, to } => request!(common, Switchover(RedisSwitchoverRequest: node, to)),
            Self::Rebalance { common, weights } => {
                let weights = weights.iter().map(|text| weight(text)).collect::<Result<_, _>>()?;
                request!(common, Rebalance(RedisRebalanceRequest: weights))
            }
            Self::Reshard {
                common,
                to,
                slots,
                from,
                range,
            } => {
                let range = range.map(String::from);
                request!(common, Reshard(RedisReshardRequest: to, slots, from, range))
            }
            Self::Rollback { common, offline } => request!(common, Rollback(RedisRollbackRequest: offline)),
            Self::Add {
                new: node,
                common,
                master,
                replica_of,
                delete_its_data,
            } => request!(common, Add(RedisAddRequest: node, master, replica_of, delete_its_data)),
            Self::Remove { node, common } => request!(common, Remove(RedisRemoveRequest: node)),
        })
    }
}

fn weight(text: &str) -> Result<(String, u32), Problem> {
    let parsed = text
        .rsplit_once('=')
        .and_then(|(node, weight)| Some((node.to_owned(), weight.parse().ok()?)));
    parsed.ok_or_else(|| {
        Problem::new(
            format!("`{text}` is not a weight"),
            "write NODE=N, with a whole number N",
        )
        .exiting(Exit::Refused)
    })
}
