//! Promotes a replica, also during slot migrations.
//!
//! Rule: lock the shard, stop running migrations, and let the replica learn the highest config epoch. Then one
//! transaction takes over and applies the slots and migration flags that the replica
//! [inherits](quorate_model::redis::inherit). Invariant: of concurrent promotions among a shard's reachable replicas at
//! most one proceeds, and the new master does not claim slots that a reachable master reports as having moved away.

use futures_util::future::join_all;
use quorate_model::redis::{Inheritance, NodeId, NodeLine, NodeTable, Observations, inherit};
use redis::{Cmd, Pipeline, cmd};
use tokio::time::sleep;

use crate::duplicates::MIGRATION_PEER_TIMEOUT;
use crate::node_connection::{NodeConnection, find, views};
use crate::parse::{Info, nodes, replication};
use crate::timeouts::{POLL_EVERY, POLLS_MAX, REPLY_TIMEOUT};
use crate::{Client, StepError};

/// The name prefix of connections that promote a replica. The replica's ID follows it.
const PROMOTER_PREFIX: &str = "quorate-promoter-";

/// The polls spent waiting for the replica to learn the epoch, half a second in total. After that, availability matters
/// more.
const EPOCH_POLLS: u32 = 50;

/// A takeover that is ready to be sent. No other replica of the shard is promoted while this value exists.
pub(crate) struct Promotion<'a> {
    node: &'a NodeId,
    takeover: Pipeline,
    /// `MIGRATE` commands for the keys that both the replica and the target of a migration have.
    resends: Vec<Cmd>,
    inheritance: Inheritance,
    is_valkey: bool,
    _lock: Vec<NodeConnection>,
}

impl Promotion<'_> {
    /// Sends the takeover transaction, which makes `replica` the master.
    pub(crate) async fn send(&self, replica: &mut NodeConnection) -> Result<(), StepError> {
        replica
            .execute_pipeline(&self.takeover, "CLUSTER FAILOVER TAKEOVER")
            .await
    }
}

impl Client {
    /// Locks the shard and prepares the takeover of `replica` from `from`. It can be abandoned at any time.
    pub(crate) async fn prepare_promotion<'a>(
        &self,
        replica: &mut NodeConnection,
        node: &'a NodeId,
        from: &NodeId,
        observations: &Observations,
    ) -> Result<Promotion<'a>, StepError> {
        let (_, planned) = find(node, observations)?;
        let lock = self.lock_shard(node, from, observations).await?;
        let masters = views(observations).filter(|view| view.master().is_none());
        let replies = join_all(masters.map(|master| self.stop_migrations_and_list(&master.id, observations))).await;
        // If a master does not reply now, the next poll finds its migrations as torn slots.
        let masters: Vec<NodeTable> = replies.into_iter().filter_map(Result::ok).collect();
        self.learn_epoch(replica, node, &masters, observations).await?;
        let known = replica.nodes().await?;
        if known.get(node).and_then(NodeLine::master) != Some(from) {
            return Err(StepError::Changed(format!("{node} no longer replicates from {from}")));
        }
        Box::pin(self.break_epoch_tie(replica, node, known.get(from), observations)).await?;
        let mut inheritance = inherit(&known, &masters, from);
        let resends = self
            .resend_commands(replica, &inheritance.migrating, observations)
            .await;
        if !planned.valkey {
            for (slot, to) in self
                .unflagged_migrations((from, &inheritance.slots), &known, observations)
                .await
            {
                inheritance.migrating.entry(slot).or_insert(to);
            }
        }
        // `awaited_bytes` is the part of the replication stream that a barred replica is known to lack.
        if !planned.replication.barred && replication(&Info::of(&replica.replication().await?)).awaited_bytes > 0 {
            return Err(StepError::Changed(format!(
                "{node} has just been barred, because it lacks writes"
            )));
        }
        Ok(Promotion {
            node,
            takeover: takeover(&known, from, &inheritance, planned.valkey),
            resends: resends.unwrap_or_default(),
            inheritance,
            is_valkey: planned.valkey,
            _lock: lock,
        })
    }

    /// Cleans up half-migrated keys once `replica` is the master. This can take a second.
    pub(crate) async fn finish_promotion(
        &self,
        replica: &mut NodeConnection,
        promotion: Promotion<'_>,
        observations: &Observations,
    ) {
        // Keys that fail here are sent when the migration is finished.
        for resend in &promotion.resends {
            let _ = replica.execute(resend, "MIGRATE").await;
        }
        let _ = self
            .resend_to(promotion.node, &promotion.inheritance.importing, observations)
            .await;
        // Valkey replicas already know of migrations. A failure does not affect the takeover, and Redis marks these
        // slots itself at its next start.
        if !promotion.is_valkey {
            let _ = replica.mark_stranded_slots(&promotion.inheritance.slots).await;
        }
    }

    /// Ensures that no other replica of `from` has been promoted, or will be until the result is dropped.
    ///
    /// An agent, the leader and a former leader may each have chosen a different replica. Each names a connection on
    /// all replicas and then checks for other names, so at least one of any two sees the other. The higher name yields.
    async fn lock_shard(
        &self,
        node: &NodeId,
        from: &NodeId,
        observations: &Observations,
    ) -> Result<Vec<NodeConnection>, StepError> {
        let replicas: Vec<&NodeId> = views(observations)
            .filter(|view| view.master() == Some(from))
            .map(|view| &view.id)
            .collect();
        if replicas.len() < 2 {
            return Ok(Vec::new());
        }
        let own = format!("{PROMOTER_PREFIX}{}", node.as_str());
        let named = replicas.into_iter().map(async |replica| {
            let mut peer = self.connection(replica, observations, REPLY_TIMEOUT).await?;
            peer.execute(cmd("CLIENT").arg("SETNAME").arg(&own), "CLIENT SETNAME")
                .await?;
            Ok::<_, StepError>(peer)
        });
        // Skip a replica that has just died, since it cannot be promoted.
        let mut peers: Vec<NodeConnection> = join_all(named).await.into_iter().flatten().collect();
        for peer in &mut peers {
            peer.await_sole_promoter(&own).await?;
        }
        for peer in &mut peers {
            if Info::of(&peer.replication().await?).text("role") != Some("slave") {
                return Err(StepError::Changed(format!("{} has taken over already", peer.address())));
            }
        }
        Ok(peers)
    }

    /// Waits briefly until the replica knows the highest config epoch.
    ///
    /// A takeover uses the next epoch that the replica knows of. If its master had raised its own epoch without the
    /// replica learning of it, the two would tie: other nodes would keep redirecting clients to the dead master, which
    /// might even win when it returns. `CLUSTER MEET` carries the current epoch.
    async fn learn_epoch(
        &self,
        replica: &mut NodeConnection,
        node: &NodeId,
        masters: &[NodeTable],
        observations: &Observations,
    ) -> Result<(), StepError> {
        let highest = |nodes: &NodeTable| nodes.values().map(|peer| peer.config_epoch).max();
        let Some(newest_table) = masters.iter().max_by_key(|nodes| highest(nodes)) else {
            return Ok(());
        };
        let mut epoch_source = newest_table.values().find(|peer| peer.myself);
        for _ in 0..EPOCH_POLLS {
            if replica.current_epoch().await? >= highest(newest_table) {
                break;
            }
            if let Some(epoch_source) = epoch_source.take() {
                // If this fails, the next ping carries the epoch.
                let _ = self.meet(&epoch_source.id, node, replica.address(), observations).await;
            }
            sleep(POLL_EVERY).await;
        }
        Ok(())
    }

    /// Ensures that the takeover gets a higher config epoch than the former master has.
    ///
    /// A replica keeps a config epoch of its own, which Redis does not show. If that is the highest, a takeover does not
    /// raise it. If the master has the same one, as can happen when a cluster is created, the other nodes never accept the
    /// takeover. Only another node can then raise the current epoch.
    async fn break_epoch_tie(
        &self,
        replica: &mut NodeConnection,
        node: &NodeId,
        former: Option<&NodeLine>,
        observations: &Observations,
    ) -> Result<(), StepError> {
        let Some(tied) = former.map(|it| it.config_epoch) else {
            return Ok(());
        };
        if replica.current_epoch().await? > Some(tied) || replica.bump_epoch().await? {
            return Ok(());
        }
        // A replica's epoch claims no slots, so replicas come first. A master must have no claim that this one disputes.
        let known = replica.nodes().await?;
        let is_undisputed = |own: &NodeLine| known.get(&own.id).is_some_and(|line| line.slots == own.slots);
        let others = views(observations).filter(|view| view.id != *node && view.own_line().is_some_and(is_undisputed));
        let mut others = Vec::from_iter(others.filter(|view| former.is_some_and(|it| it.id != view.id)));
        others.sort_by_key(|view| view.master().is_none());
        for other in others {
            let bumped = async {
                let mut peer = self.connection(&other.id, observations, REPLY_TIMEOUT).await?;
                peer.bump_epoch().await?;
                self.meet(&other.id, node, replica.address(), observations).await?;
                peer.current_epoch().await
            };
            if bumped.await.is_ok_and(|epoch| epoch > Some(tied)) {
                break;
            }
        }
        for _ in 0..EPOCH_POLLS {
            if replica.current_epoch().await? > Some(tied) {
                return Ok(());
            }
            sleep(POLL_EVERY).await;
        }
        Err(StepError::Busy(
            "the replica has its master's config epoch, and has not learned a higher one",
        ))
    }

    /// Stops the slot migrations on a master, then reads its `CLUSTER NODES`.
    async fn stop_migrations_and_list(
        &self,
        master: &NodeId,
        observations: &Observations,
    ) -> Result<NodeTable, StepError> {
        let own = find(master, observations)?.1.own_line();
        let is_moving = own.is_some_and(|own| !own.importing.is_empty() || !own.migrating.is_empty());
        let reply_timeout = if is_moving {
            MIGRATION_PEER_TIMEOUT
        } else {
            REPLY_TIMEOUT
        };
        let mut peer = self.connection(master, observations, reply_timeout).await?;
        peer.kill_migrators().await?;
        peer.nodes().await
    }
}

/// Builds the takeover transaction. A takeover claims all slots that the replica attributes to its master, so wrongly
/// attributed slots are deleted before it and missing ones are added after it.
fn takeover(known: &NodeTable, from: &NodeId, inheritance: &Inheritance, is_valkey: bool) -> Pipeline {
    let Inheritance {
        slots,
        owned_elsewhere,
        migrating,
        importing,
    } = inheritance;
    let owner = |slot: u16| {
        known
            .values()
            .find(|peer| peer.slots.contains(slot))
            .map(|peer| &peer.id)
    };
    let missing_slots: Vec<u16> = slots.iter().filter(|slot| owner(*slot) != Some(from)).collect();
    let others = || {
        owned_elsewhere
            .iter()
            .flat_map(|(id, slots)| slots.iter().map(move |slot| (slot, id)))
    };
    let assigned = missing_slots.iter().copied().filter(|slot| owner(*slot).is_some());
    let wrong: Vec<u16> = others().map(|(slot, _)| slot).chain(assigned).collect();
    let mut transaction = redis::pipe();
    transaction.atomic();
    if !wrong.is_empty() {
        transaction.cmd("CLUSTER").arg("DELSLOTS").arg(&wrong);
    }
    transaction.cmd("CLUSTER").arg(&["FAILOVER", "TAKEOVER"]);
    if !missing_slots.is_empty() {
        transaction.cmd("CLUSTER").arg("ADDSLOTS").arg(&missing_slots);
    }
    let mut set = |slot: u16, subcommand: &str, other: &NodeId| {
        transaction
            .cmd("CLUSTER")
            .arg("SETSLOT")
            .arg(slot)
            .arg(subcommand)
            .arg(other.as_str());
    };
    others().for_each(|(slot, owner)| set(slot, "NODE", owner));
    // Valkey replicas already have the migration flags.
    if !is_valkey {
        for (slot, to) in migrating {
            set(*slot, "MIGRATING", to);
        }
        for (slot, sender) in importing {
            set(*slot, "IMPORTING", sender);
        }
    }
    transaction
}

impl NodeConnection {
    async fn current_epoch(&mut self) -> Result<Option<u64>, StepError> {
        let info: String = self.query(cmd("CLUSTER").arg("INFO"), "CLUSTER INFO").await?;
        Ok(Info::of(&info).number("cluster_current_epoch"))
    }

    /// Raises the node's config epoch above all others that it knows. Returns false if it had the highest already.
    async fn bump_epoch(&mut self) -> Result<bool, StepError> {
        let reply: String = self.query(cmd("CLUSTER").arg("BUMPEPOCH"), "CLUSTER BUMPEPOCH").await?;
        Ok(reply.starts_with("BUMPED"))
    }

    /// Waits until no other promoter is connected. Fails if one has a lower name or does not leave in time.
    async fn await_sole_promoter(&mut self, own: &str) -> Result<(), StepError> {
        for _ in 0..POLLS_MAX {
            match self
                .client_names(PROMOTER_PREFIX)
                .await?
                .iter()
                .find(|name| *name != own)
            {
                None => return Ok(()),
                Some(other_promoter) if other_promoter.as_str() < own => break,
                Some(_) => sleep(POLL_EVERY).await,
            }
        }
        Err(StepError::Busy("another replica of this master is being promoted"))
    }

    pub(crate) async fn nodes(&mut self) -> Result<NodeTable, StepError> {
        let text: String = self.query(cmd("CLUSTER").arg("NODES"), "CLUSTER NODES").await?;
        nodes(&text, self.address()).map_err(|error| StepError::Changed(error.to_string()))
    }
}
