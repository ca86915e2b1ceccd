//! Executes repair steps on the nodes.
//!
//! A step is planned from an earlier poll of all nodes, so steps that change ownership check their preconditions again
//! at the servers and fail with `StepError::Changed` if those no longer hold.

use std::net::IpAddr;

use quorate_model::redis::{ConflictWinner, NodeId, NodeLine, Observations, Step};
use redis::cmd;
use tokio::time::sleep;

use crate::bar::PromotionBar;
use crate::node_connection::{NodeConnection, find};
use crate::parse::{Info, replication};
use crate::timeouts::{PAUSE_MAX, POLL_EVERY, POLLS_MAX, REPLY_TIMEOUT, STEP_TIMEOUT};
use crate::uncoded::ErrReplyKind;
use crate::{Client, StepError};

/// Whether a replica without a complete copy may take over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum IncompleteCopy {
    Refused,
    Allowed,
}

impl Client {
    /// Executes one step of a repair. `observations` is the poll that the step was planned on.
    ///
    /// # Errors
    /// A node refuses a command or is unreachable, or a precondition of the step no longer holds.
    pub async fn execute(&self, step: &Step, observations: &Observations) -> Result<(), StepError> {
        match step {
            Step::TakeOver { node, from } => self.take_over(node, from, IncompleteCopy::Refused, observations).await,
            Step::TakeOverLossy { node, from } => {
                self.take_over(node, from, IncompleteCopy::Allowed, observations).await
            }
            Step::Reassign { node, from, slots } => self.reassign(node, from, slots, observations).await,
            Step::WithdrawClaim { node, owner, slots } => self.withdraw(node, owner, slots, observations).await,
            Step::HandOver { node, from } if find(from, observations).is_err() => {
                self.request_handover(node, from, observations).await
            }
            Step::HandOver { node, from } => self.hand_over(node, from, observations).await,
            Step::SetBarred { node, barred } => self.bar(node, *barred, observations).await,
            Step::Meet { on, node, address } => self.meet(on, node, address, observations).await,
            Step::Forget { on, node } => {
                let mut connection = self.connection(on, observations, REPLY_TIMEOUT).await?;
                match connection.cluster(&["FORGET", node.as_str()]).await {
                    // The node has already forgotten it.
                    Err(error) if error.is(ErrReplyKind::UnknownNode) => Ok(()),
                    outcome => outcome.map(drop),
                }
            }
            Step::Replicate { node, master } => {
                let mut connection = self.connection(node, observations, STEP_TIMEOUT).await?;
                connection.cluster(&["REPLICATE", master.as_str()]).await.map(drop)
            }
            Step::SetStable { node, slot } => self.set_stable(node, *slot, observations).await,
            Step::FinishMigration { slot, from, to, winner } => {
                let mut migrator = self.slot_migrator(from, to, observations).await?;
                // After a failover either side may have lost its migration flag. The source would then accept writes
                // that the end of the migration deletes.
                self.reopen(*slot, from, to, observations).await?;
                migrator.finish(&[*slot], *winner).await.map(drop)
            }
            Step::ReopenMigration { slot, from, to } => self.reopen(*slot, from, to, observations).await,
            Step::ReturnKeys { slot, from, to } => {
                // The node may still list a former master as the owner, and would then refuse.
                self.set_importing(from, *slot, to, observations).await?;
                self.slot_migrator(from, to, observations)
                    .await?
                    .keys(*slot, ConflictWinner::Target)
                    .await?;
                self.set_stable(from, *slot, observations).await
            }
            Step::Reset { node } => {
                let mut connection = self.connection(node, observations, STEP_TIMEOUT).await?;
                connection.cluster(&["RESET", "HARD"]).await?;
                // A reset empties only a replica's memory. Its next start would load the old keys from the AOF.
                connection.execute(&cmd("FLUSHALL"), "FLUSHALL").await.map(drop)
            }
            Step::CopyFunctions { node, from } => self.copy_functions(node, from, observations).await,
            Step::Claim { node, slots } => self.claim(node, slots, observations).await,
        }
    }

    async fn take_over(
        &self,
        node: &NodeId,
        from: &NodeId,
        incomplete_copy: IncompleteCopy,
        observations: &Observations,
    ) -> Result<(), StepError> {
        let mut connection = self.connection(node, observations, STEP_TIMEOUT).await?;
        check_candidate(&mut connection, node, from, incomplete_copy, observations).await?;
        let promotion = self
            .prepare_promotion(&mut connection, node, from, observations)
            .await?;
        // Check again, because the preparation may have taken seconds.
        check_candidate(&mut connection, node, from, incomplete_copy, observations).await?;
        promotion.send(&mut connection).await?;
        Box::pin(self.finish_promotion(&mut connection, promotion, observations)).await;
        Ok(())
    }

    /// Performs the equivalent of Redis's manual failover without its election, in which masters refuse to vote for up
    /// to twice the node timeout after another failover. Writes are paused until the replica has caught up and become
    /// the master.
    async fn hand_over(&self, node: &NodeId, from: &NodeId, observations: &Observations) -> Result<(), StepError> {
        let mut master = self.connection(from, observations, STEP_TIMEOUT).await?;
        let mut replica = self.connection(node, observations, STEP_TIMEOUT).await?;
        let promoted = async {
            pause_writes(&mut master, &mut replica).await?;
            let promotion = self.prepare_promotion(&mut replica, node, from, observations).await?;
            // Pause again: slow nodes may have delayed the preparation beyond the first pause.
            pause_writes(&mut master, &mut replica).await?;
            promotion.send(&mut replica).await.map(|()| promotion)
        };
        let promotion = match promoted.await {
            Ok(promotion) => promotion,
            Err(error) => {
                // A failure is harmless, because the pause expires by itself.
                let _the_pause_ends_by_itself = resume_writes(&mut master).await;
                return Err(error);
            }
        };
        let resumed = async { await_demotion(&mut master).await.and(resume_writes(&mut master).await) };
        tokio::join!(
            resumed,
            Box::pin(self.finish_promotion(&mut replica, promotion, observations))
        )
        .0
    }

    /// Starts Redis's own manual failover, for a master that answers its replica but not this client. The replica
    /// takes over only if the master has paused writes and sent it all of them.
    async fn request_handover(
        &self,
        node: &NodeId,
        from: &NodeId,
        observations: &Observations,
    ) -> Result<(), StepError> {
        let mut replica = self.connection(node, observations, STEP_TIMEOUT).await?;
        if replica.nodes().await?.get(node).and_then(NodeLine::master) != Some(from) {
            return Err(StepError::Changed(format!("{node} no longer replicates from {from}")));
        }
        replica.cluster(&["FAILOVER"]).await?;
        // Redis gives up after five seconds.
        for _ in 0..2 * POLLS_MAX {
            if Info::of(&replica.replication().await?).text("role") == Some("master") {
                return Ok(());
            }
            sleep(POLL_EVERY).await;
        }
        Err(StepError::Changed(format!(
            "{from} did not hand over to {node} in time"
        )))
    }

    async fn bar(&self, node: &NodeId, barred: bool, observations: &Observations) -> Result<(), StepError> {
        let bar = if barred {
            PromotionBar::Set
        } else {
            PromotionBar::Lifted
        };
        bar.apply(&mut self.connection(node, observations, REPLY_TIMEOUT).await?)
            .await
    }

    pub(crate) async fn meet(
        &self,
        on: &NodeId,
        node: &NodeId,
        address: &str,
        observations: &Observations,
    ) -> Result<(), StepError> {
        let (host, port) = address.rsplit_once(':').unwrap_or((address, "6379"));
        let ip = resolve(host).await?.to_string();
        let (_, view) = find(node, observations)?;
        let bus = view.own_line().map_or(0, |own| own.bus_port).to_string();
        let mut connection = self.connection(on, observations, REPLY_TIMEOUT).await?;
        connection.cluster(&["MEET", &ip, port, &bus]).await.map(drop)
    }

    async fn reopen(
        &self,
        slot: u16,
        from: &NodeId,
        to: &NodeId,
        observations: &Observations,
    ) -> Result<(), StepError> {
        self.set_importing(to, slot, from, observations).await?;
        let mut source = self.connection(from, observations, STEP_TIMEOUT).await?;
        source.set_slots(&[slot], "MIGRATING", to).await
    }

    /// Marks a slot as importing on `node`, so that it serves the clients that `owner` redirects to it.
    async fn set_importing(
        &self,
        node: &NodeId,
        slot: u16,
        owner: &NodeId,
        observations: &Observations,
    ) -> Result<(), StepError> {
        // If the slot has moved to `node` since the poll, `node` would give it up and neither would own it.
        if !self.claimed_by(owner, observations).await?.contains(slot) {
            return Err(StepError::Changed(format!("{owner} no longer owns slot {slot}")));
        }
        let mut connection = self.connection(node, observations, STEP_TIMEOUT).await?;
        connection.set_slots(&[slot], "NODE", owner).await?;
        connection.set_slots(&[slot], "IMPORTING", owner).await
    }

    async fn set_stable(&self, node: &NodeId, slot: u16, observations: &Observations) -> Result<(), StepError> {
        let mut connection = self.connection(node, observations, STEP_TIMEOUT).await?;
        connection
            .cluster(&["SETSLOT", &slot.to_string(), "STABLE"])
            .await
            .map(drop)
    }

    async fn copy_functions(&self, node: &NodeId, from: &NodeId, observations: &Observations) -> Result<(), StepError> {
        let mut source = self.connection(from, observations, STEP_TIMEOUT).await?;
        let copy_functions: Vec<u8> = source.query(cmd("FUNCTION").arg("DUMP"), "FUNCTION DUMP").await?;
        let mut target = self.connection(node, observations, STEP_TIMEOUT).await?;
        let mut restore = cmd("FUNCTION");
        restore.arg("RESTORE").arg(copy_functions).arg("REPLACE");
        target.execute(&restore, "FUNCTION RESTORE").await.map(drop)
    }
}

/// Pauses writes on the master and waits until the replica has caught up.
async fn pause_writes(master: &mut NodeConnection, replica: &mut NodeConnection) -> Result<(), StepError> {
    let pause = PAUSE_MAX.as_millis().to_string();
    master
        .execute(cmd("CLIENT").arg(&["PAUSE", &pause, "WRITE"]), "CLIENT PAUSE")
        .await?;
    for _ in 0..POLLS_MAX {
        let (from, to) = (master.replication().await?, replica.replication().await?);
        let (from, to) = (Info::of(&from), Info::of(&to));
        let has_all = from.number("master_repl_offset") == to.number("slave_repl_offset");
        if has_all && replication(&to).link_up {
            return Ok(());
        }
        sleep(POLL_EVERY).await;
    }
    Err(catch_up_timed_out(master, replica))
}

/// Ends the write pause. Waiting clients are redirected to the new master, or continue here if there is none.
async fn resume_writes(master: &mut NodeConnection) -> Result<(), StepError> {
    master
        .execute(cmd("CLIENT").arg("UNPAUSE"), "CLIENT UNPAUSE")
        .await
        .map(drop)
}

pub(crate) fn catch_up_timed_out(master: &NodeConnection, replica: &NodeConnection) -> StepError {
    StepError::Changed(format!(
        "{} did not catch up with {} in time",
        replica.address(),
        master.address()
    ))
}

/// Waits until a former master has become a replica.
async fn await_demotion(master: &mut NodeConnection) -> Result<(), StepError> {
    for _ in 0..POLLS_MAX {
        if Info::of(&master.replication().await?).text("role") == Some("slave") {
            return Ok(());
        }
        sleep(POLL_EVERY).await;
    }
    Err(StepError::Changed(format!(
        "{} did not learn of the new master in time",
        master.address()
    )))
}

async fn resolve(host: &str) -> Result<IpAddr, StepError> {
    let found = quorate_dns::resolve_host(host, 0, quorate_dns::Freshness::CURRENT)
        .await
        .ok()
        .and_then(|all| all.first().copied());
    found
        .map(|address| address.ip())
        .ok_or_else(|| StepError::Host { host: host.to_owned() })
}

/// Checks the candidate again. Redis would promote even an empty replica, which then wipes the other copies.
async fn check_candidate(
    connection: &mut NodeConnection,
    node: &NodeId,
    from: &NodeId,
    incomplete_copy: IncompleteCopy,
    observations: &Observations,
) -> Result<(), StepError> {
    let text = connection.replication().await?;
    let info = Info::of(&text);
    let current = replication(&info);
    let (_, planned) = find(node, observations)?;
    if current.link_up && !planned.replication.link_up {
        return Err(StepError::Changed(format!(
            "{node} is replicating again: {from} is back"
        )));
    }
    let is_incomplete = current.syncing || (!current.link_up && current.down_ms.is_none());
    if info.text("role") != Some("slave") || (is_incomplete && incomplete_copy == IncompleteCopy::Refused) {
        return Err(StepError::Changed(format!(
            "{node} is no longer a fully synced replica of {from}"
        )));
    }
    Ok(())
}
