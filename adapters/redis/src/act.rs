//! Executes repair steps on the nodes.
//!
//! A step is planned from an earlier poll, so steps that change ownership check their preconditions again at the
//! servers and fail with `StepError::Changed` if those no longer hold.

use std::net::IpAddr;
use std::time::Duration;

use quorate_model::redis::{NodeId, Sights, Step, Winner};
use redis::cmd;
use tokio::time::sleep;

use crate::bar::Bar;
use crate::client::ANSWER_MAX;
use crate::line::{Line, find};
use crate::parse::{Info, replication};
use crate::{Client, StepError};

/// The reply timeout for a step. A takeover, or a command that involves other nodes, can take longer than a query.
pub(crate) const STEP_MAX: Duration = Duration::from_secs(5);
/// The longest that a handover pauses writes at a time. It must outlast the takeover.
pub const PAUSE_MAX: Duration = STEP_MAX;
/// The polling interval while waiting for a replica to catch up or take over.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(10);
/// The most polls in one wait, which add up to half of `PAUSE_MAX`.
pub(crate) const LOOKS_MAX: u32 = 250;

/// Whether a replica without a complete copy may take over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lacking {
    Refused,
    Allowed,
}

impl Client {
    /// Executes one step of a repair. `sights` is the poll that the step was planned on.
    ///
    /// # Errors
    /// A node refuses a command or is unreachable, or a precondition of the step no longer holds.
    pub async fn carry_out(&self, step: &Step, sights: &Sights) -> Result<(), StepError> {
        match step {
            Step::TakeOver { node, from } => self.take_over(node, from, Lacking::Refused, sights).await,
            Step::TakeOverLossy { node, from } => self.take_over(node, from, Lacking::Allowed, sights).await,
            Step::Reassign { node, from, slots } => self.reassign(node, from, slots, sights).await,
            Step::Withdraw { node, owner, slots } => self.withdraw(node, owner, slots, sights).await,
            Step::HandOver { node, from } => self.hand_over(node, from, sights).await,
            Step::Bar { node, barred } => self.bar(node, *barred, sights).await,
            Step::Meet { on, node, address } => self.meet(on, node, address, sights).await,
            Step::Forget { on, node } => {
                let mut line = self.line(on, sights, ANSWER_MAX).await?;
                match line.cluster(&["FORGET", node.as_str()]).await {
                    // The node has already forgotten it.
                    Err(StepError::Refused { source, .. }) if source.to_string().contains("Unknown node") => Ok(()),
                    told => told.map(drop),
                }
            }
            Step::Replicate { node, master } => {
                let mut line = self.line(node, sights, STEP_MAX).await?;
                line.cluster(&["REPLICATE", master.as_str()]).await.map(drop)
            }
            Step::Settle { node, slot } => self.settle(node, *slot, sights).await,
            Step::Finish { slot, from, to, winner } => {
                let mut mover = self.mover(from, to, sights).await?;
                // After a failover either side may have lost its migration flag. The source would then accept writes
                // that the end of the migration deletes.
                self.reopen(*slot, from, to, sights).await?;
                mover.finish(&[*slot], *winner).await.map(drop)
            }
            Step::Reopen { slot, from, to } => self.reopen(*slot, from, to, sights).await,
            Step::Return { slot, from, to } => {
                // The node may still list a former master as the owner, and would then refuse.
                self.expect(from, *slot, to, sights).await?;
                self.mover(from, to, sights)
                    .await?
                    .keys(*slot, Winner::Receiver)
                    .await?;
                self.settle(from, *slot, sights).await
            }
            Step::Reset { node } => {
                let mut line = self.line(node, sights, STEP_MAX).await?;
                line.cluster(&["RESET", "HARD"]).await?;
                // A reset empties only a replica's memory. Its next start would load the old keys from the AOF.
                line.tell(&cmd("FLUSHALL"), "FLUSHALL").await.map(drop)
            }
            Step::Functions { node, from } => self.functions(node, from, sights).await,
            Step::Claim { node, slots } => self.claim(node, slots, sights).await,
        }
    }

    async fn take_over(
        &self,
        node: &NodeId,
        from: &NodeId,
        lacking: Lacking,
        sights: &Sights,
    ) -> Result<(), StepError> {
        let mut line = self.line(node, sights, STEP_MAX).await?;
        check_candidate(&mut line, node, from, lacking, sights).await?;
        let promotion = self.prepare_promotion(&mut line, node, from, sights).await?;
        // Check again, because the preparation may have taken seconds.
        check_candidate(&mut line, node, from, lacking, sights).await?;
        promotion.send(&mut line).await?;
        Box::pin(self.finish_promotion(&mut line, promotion, sights)).await;
        Ok(())
    }

    /// Performs the equivalent of Redis's manual failover without its election, in which masters refuse to vote for up
    /// to twice the node timeout after another failover. Writes are paused until the replica has caught up and become
    /// the master.
    async fn hand_over(&self, node: &NodeId, from: &NodeId, sights: &Sights) -> Result<(), StepError> {
        let mut master = self.line(from, sights, STEP_MAX).await?;
        let mut replica = self.line(node, sights, STEP_MAX).await?;
        let promoted = async {
            pause_writes(&mut master, &mut replica).await?;
            let promotion = self.prepare_promotion(&mut replica, node, from, sights).await?;
            // Pause again: slow nodes may have delayed the preparation beyond the first pause.
            pause_writes(&mut master, &mut replica).await?;
            promotion.send(&mut replica).await.map(|()| promotion)
        };
        let promotion = match promoted.await {
            Ok(promotion) => promotion,
            Err(error) => {
                let _the_pause_ends_by_itself = resume_writes(&mut master).await;
                return Err(error);
            }
        };
        let resumed = async { follows(&mut master).await.and(resume_writes(&mut master).await) };
        tokio::join!(
            resumed,
            Box::pin(self.finish_promotion(&mut replica, promotion, sights))
        )
        .0
    }

    async fn bar(&self, node: &NodeId, barred: bool, sights: &Sights) -> Result<(), StepError> {
        let bar = if barred { Bar::Set } else { Bar::Lifted };
        bar.apply(&mut self.line(node, sights, ANSWER_MAX).await?).await
    }

    pub(crate) async fn meet(
        &self,
        on: &NodeId,
        node: &NodeId,
        address: &str,
        sights: &Sights,
    ) -> Result<(), StepError> {
        let (host, port) = address.rsplit_once(':').unwrap_or((address, "6379"));
        let ip = resolve(host).await?.to_string();
        let (_, view) = find(node, sights)?;
        let bus = view.own().map_or(0, |own| own.bus_port).to_string();
        let mut line = self.line(on, sights, ANSWER_MAX).await?;
        line.cluster(&["MEET", &ip, port, &bus]).await.map(drop)
    }

    async fn reopen(&self, slot: u16, from: &NodeId, to: &NodeId, sights: &Sights) -> Result<(), StepError> {
        self.expect(to, slot, from, sights).await?;
        let mut source = self.line(from, sights, STEP_MAX).await?;
        source.set_slots(&[slot], "MIGRATING", to).await
    }

    /// Marks a slot as importing on `node`, so that it serves the clients that `owner` redirects to it.
    async fn expect(&self, node: &NodeId, slot: u16, owner: &NodeId, sights: &Sights) -> Result<(), StepError> {
        // If the slot has moved to `node` since the poll, `node` would give it up and neither would own it.
        if !self.claimed_by(owner, sights).await?.contains(slot) {
            return Err(StepError::Changed(format!("{owner} no longer owns slot {slot}")));
        }
        let mut line = self.line(node, sights, STEP_MAX).await?;
        line.set_slots(&[slot], "NODE", owner).await?;
        line.set_slots(&[slot], "IMPORTING", owner).await
    }

    async fn settle(&self, node: &NodeId, slot: u16, sights: &Sights) -> Result<(), StepError> {
        let mut line = self.line(node, sights, STEP_MAX).await?;
        line.cluster(&["SETSLOT", &slot.to_string(), "STABLE"]).await.map(drop)
    }

    async fn functions(&self, node: &NodeId, from: &NodeId, sights: &Sights) -> Result<(), StepError> {
        let mut source = self.line(from, sights, STEP_MAX).await?;
        let functions: Vec<u8> = source.ask(cmd("FUNCTION").arg("DUMP"), "FUNCTION DUMP").await?;
        let mut target = self.line(node, sights, STEP_MAX).await?;
        let mut restore = cmd("FUNCTION");
        restore.arg("RESTORE").arg(functions).arg("REPLACE");
        target.tell(&restore, "FUNCTION RESTORE").await.map(drop)
    }
}

/// Pauses writes on the master and waits until the replica has caught up.
async fn pause_writes(master: &mut Line, replica: &mut Line) -> Result<(), StepError> {
    let pause = PAUSE_MAX.as_millis().to_string();
    master
        .tell(cmd("CLIENT").arg(&["PAUSE", &pause, "WRITE"]), "CLIENT PAUSE")
        .await?;
    for _ in 0..LOOKS_MAX {
        let (from, to) = (master.replication().await?, replica.replication().await?);
        let (from, to) = (Info::of(&from), Info::of(&to));
        let has_all = from.number("master_repl_offset") == to.number("slave_repl_offset");
        if has_all && replication(&to).link_up {
            return Ok(());
        }
        sleep(LOOK_EVERY).await;
    }
    Err(behind(master, replica))
}

/// Ends the write pause. Waiting clients are redirected to the new master, or continue here if there is none.
async fn resume_writes(master: &mut Line) -> Result<(), StepError> {
    master
        .tell(cmd("CLIENT").arg("UNPAUSE"), "CLIENT UNPAUSE")
        .await
        .map(drop)
}

pub(crate) fn behind(master: &Line, replica: &Line) -> StepError {
    StepError::Changed(format!(
        "{} did not catch up with {} in time",
        replica.address(),
        master.address()
    ))
}

/// Waits until a former master has become a replica.
async fn follows(master: &mut Line) -> Result<(), StepError> {
    for _ in 0..LOOKS_MAX {
        if Info::of(&master.replication().await?).text("role") == Some("slave") {
            return Ok(());
        }
        sleep(LOOK_EVERY).await;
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
    line: &mut Line,
    node: &NodeId,
    from: &NodeId,
    lacking: Lacking,
    sights: &Sights,
) -> Result<(), StepError> {
    let text = line.replication().await?;
    let info = Info::of(&text);
    let now = replication(&info);
    let (_, planned) = find(node, sights)?;
    if now.link_up && !planned.replication.link_up {
        return Err(StepError::Changed(format!(
            "{node} is replicating again: {from} is back"
        )));
    }
    let lacks = now.syncing || (!now.link_up && now.down_ms.is_none());
    if info.text("role") != Some("slave") || (lacks && lacking == Lacking::Refused) {
        return Err(StepError::Changed(format!(
            "{node} is no longer a fully synced replica of {from}"
        )));
    }
    Ok(())
}
