//! A replica becomes a master, amid moves of slots too: in the same transaction it learns what it [inherits](quorate_model::redis::inherit).

use futures_util::future::join_all;
use quorate_model::redis::{Inheritance, NodeId, NodeLine, Nodes, Sights, inherit};
use redis::{Cmd, Pipeline, cmd};
use tokio::time::sleep;

use crate::act::{LOOK_EVERY, LOOKS_MAX};
use crate::client::ANSWER_MAX;
use crate::duplicates::PARTNER_MAX;
use crate::line::{Line, find, views};
use crate::parse::{Info, nodes, replication};
use crate::{Client, StepError};

/// Connections of whoever promotes a replica have a name that begins so, and ends with that replica's.
const PROMOTER: &str = "quorate-promoter-";

/// Half a second; then slots that are served count more than the epoch.
const EPOCH_LOOKS: u32 = 50;

/// A takeover that is ready to be sent. No other replica of the shard is promoted while this lives.
pub(crate) struct Promotion<'a> {
    node: &'a NodeId,
    takeover: Pipeline,
    resends: Vec<Cmd>,
    inheritance: Inheritance,
    is_valkey: bool,
    _lock: Vec<Line>,
}

impl Promotion<'_> {
    /// `replica` leads.
    pub(crate) async fn send(&self, replica: &mut Line) -> Result<(), StepError> {
        replica.together(&self.takeover, "CLUSTER FAILOVER TAKEOVER").await
    }
}

impl Client {
    /// Finds out all that `replica` needs to lead in the place of `from`. It can be given up at any time.
    pub(crate) async fn prepare_promotion<'a>(
        &self,
        replica: &mut Line,
        node: &'a NodeId,
        from: &NodeId,
        sights: &Sights,
    ) -> Result<Promotion<'a>, StepError> {
        let (_, planned) = find(node, sights)?;
        let lock = self.lock_shard(node, from, sights).await?;
        let masters = views(sights).filter(|view| view.master().is_none());
        let asked = join_all(masters.map(|master| self.settled(&master.id, sights))).await;
        // What one does not tell now is found to be torn at the next look.
        let masters: Vec<Nodes> = asked.into_iter().filter_map(Result::ok).collect();
        self.learn_epoch(replica, node, &masters, sights).await?;
        let known = replica.nodes().await?;
        if known.get(node).and_then(NodeLine::master) != Some(from) {
            return Err(StepError::Changed(format!("{node} no longer replicates from {from}")));
        }
        let mut inheritance = inherit(&known, &masters, from);
        let resends = self.resends(replica, &inheritance.open, sights).await;
        if !planned.valkey {
            for (slot, to) in self.unflagged_moves((from, &inheritance.slots), &known, sights).await {
                inheritance.open.entry(slot).or_insert(to);
            }
        }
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

    /// Sees to half-moved keys once `replica` leads. That may take a second.
    pub(crate) async fn finish_promotion(&self, replica: &mut Line, promotion: Promotion<'_>, sights: &Sights) {
        // What fails here is sent when the move is finished.
        for resend in &promotion.resends {
            let _ = replica.tell(resend, "MIGRATE").await;
        }
        let _ = self
            .resend_to(promotion.node, &promotion.inheritance.arriving, sights)
            .await;
        // A Valkey's replicas know of moves. The takeover stands whatever becomes of this; Redis does the same at its next start.
        if !promotion.is_valkey {
            let _ = replica.mark_orphans(&promotion.inheritance.slots).await;
        }
    }

    /// Makes sure that no other replica of `from` is promoted until the result is dropped, and that none was.
    ///
    /// A parent, a leader and a former leader may each have chosen another one. Each puts its name on all replicas and then looks for other
    /// names, so of two at least one sees the other. The higher name gives way.
    async fn lock_shard(&self, node: &NodeId, from: &NodeId, sights: &Sights) -> Result<Vec<Line>, StepError> {
        let replicas: Vec<&NodeId> = views(sights)
            .filter(|view| view.master() == Some(from))
            .map(|view| &view.id)
            .collect();
        if replicas.len() < 2 {
            return Ok(Vec::new());
        }
        let own = format!("{PROMOTER}{}", node.as_str());
        let named = replicas.into_iter().map(async |replica| {
            let mut line = self.line(replica, sights, ANSWER_MAX).await?;
            line.tell(cmd("CLIENT").arg("SETNAME").arg(&own), "CLIENT SETNAME")
                .await?;
            Ok::<_, StepError>(line)
        });
        // One that has just died is promoted by nobody.
        let mut lines: Vec<Line> = join_all(named).await.into_iter().flatten().collect();
        for line in &mut lines {
            line.outlast_rivals(&own).await?;
        }
        for line in &mut lines {
            if Info::of(&line.replication().await?).text("role") != Some("slave") {
                return Err(StepError::Changed(format!("{} has taken over already", line.address())));
            }
        }
        Ok(lines)
    }

    /// A takeover takes the next epoch that the replica knows of. If its master had raised its own unheard, the two would tie: others would keep
    /// sending clients to the dead one, which might even win when it returns. A meeting carries the present epoch.
    async fn learn_epoch(
        &self,
        replica: &mut Line,
        node: &NodeId,
        masters: &[Nodes],
        sights: &Sights,
    ) -> Result<(), StepError> {
        let highest = |nodes: &Nodes| nodes.values().map(|line| line.config_epoch).max();
        let Some(informed) = masters.iter().max_by_key(|nodes| highest(nodes)) else {
            return Ok(());
        };
        let mut teacher = informed.values().find(|line| line.myself);
        for _ in 0..EPOCH_LOOKS {
            let info: String = replica.ask(cmd("CLUSTER").arg("INFO"), "CLUSTER INFO").await?;
            if Info::of(&info).number("cluster_current_epoch") >= highest(informed) {
                break;
            }
            if let Some(teacher) = teacher.take() {
                // Without it the next ping does the same.
                let _ = self.meet(&teacher.id, node, replica.address(), sights).await;
            }
            sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    /// What a master says, after which nobody moves slots to or from it.
    async fn settled(&self, master: &NodeId, sights: &Sights) -> Result<Nodes, StepError> {
        let own = find(master, sights)?.1.own();
        let is_moving = own.is_some_and(|own| !own.importing.is_empty() || !own.migrating.is_empty());
        let answer_max = if is_moving { PARTNER_MAX } else { ANSWER_MAX };
        let mut line = self.line(master, sights, answer_max).await?;
        line.stop_movers().await?;
        line.nodes().await
    }
}

/// A takeover claims whatever the replica takes for its master's. So what that had not is taken from it before, and what it lacks is added after.
fn takeover(known: &Nodes, from: &NodeId, inheritance: &Inheritance, is_valkey: bool) -> Pipeline {
    let Inheritance {
        slots,
        elsewhere,
        open,
        arriving,
    } = inheritance;
    let owner = |slot: u16| {
        known
            .values()
            .find(|line| line.slots.contains(slot))
            .map(|line| &line.id)
    };
    let lacks: Vec<u16> = slots.iter().filter(|slot| owner(*slot) != Some(from)).collect();
    let others = || {
        elsewhere
            .iter()
            .flat_map(|(id, slots)| slots.iter().map(move |slot| (slot, id)))
    };
    let assigned = lacks.iter().copied().filter(|slot| owner(*slot).is_some());
    let wrong: Vec<u16> = others().map(|(slot, _)| slot).chain(assigned).collect();
    let mut all = redis::pipe();
    all.atomic();
    if !wrong.is_empty() {
        all.cmd("CLUSTER").arg("DELSLOTS").arg(&wrong);
    }
    all.cmd("CLUSTER").arg(&["FAILOVER", "TAKEOVER"]);
    if !lacks.is_empty() {
        all.cmd("CLUSTER").arg("ADDSLOTS").arg(&lacks);
    }
    let mut set = |slot: u16, what: &str, other: &NodeId| {
        all.cmd("CLUSTER")
            .arg("SETSLOT")
            .arg(slot)
            .arg(what)
            .arg(other.as_str());
    };
    others().for_each(|(slot, owner)| set(slot, "NODE", owner));
    // A Valkey's replicas know it already.
    if !is_valkey {
        for (slot, to) in open {
            set(*slot, "MIGRATING", to);
        }
        for (slot, sender) in arriving {
            set(*slot, "IMPORTING", sender);
        }
    }
    all
}

impl Line {
    async fn outlast_rivals(&mut self, own: &str) -> Result<(), StepError> {
        for _ in 0..LOOKS_MAX {
            match self.names(PROMOTER).await?.iter().find(|name| *name != own) {
                None => return Ok(()),
                Some(rival) if rival.as_str() < own => break,
                Some(_) => sleep(LOOK_EVERY).await,
            }
        }
        Err(StepError::Busy("another replica of this master is being promoted"))
    }

    pub(crate) async fn nodes(&mut self) -> Result<Nodes, StepError> {
        let text: String = self.ask(cmd("CLUSTER").arg("NODES"), "CLUSTER NODES").await?;
        nodes(&text, self.address()).map_err(|error| StepError::Changed(error.to_string()))
    }
}
