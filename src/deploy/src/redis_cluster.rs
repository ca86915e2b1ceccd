//! Forms a Redis Cluster of empty servers.

use std::time::Duration;

use anyhow::Context as _;
use quorate_model::redis::{HealthReport, Observation, Observations, Policy, SLOTS, Step, View};
use quorate_output::{Exit, Problem};
use quorate_redis::Client;
use quorate_supervisor::redis::operation::{ErrorKind, OperationError, OperationHost, Session, not_converging, repair};

/// The maximum number of polls while waiting for servers to start or to converge.
const POLLS_MAX: usize = 100;

const ATTEMPTS: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Forms a cluster of empty servers, of which the first `masters` get the slots. Does nothing if they already form a
/// cluster.
pub async fn form(client: &Client, nodes: &[String], masters: usize) -> anyhow::Result<()> {
    form_with_pairs(client, nodes, masters, &[]).await
}

/// A replica and its master, as indexes into the list of servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pair {
    /// The replica.
    pub replica: usize,
    /// Its master.
    pub master: usize,
}

/// As [`form`], with the replicas' masters given: for servers whose addresses do not show which of them share a host.
pub async fn form_with_pairs(client: &Client, nodes: &[String], masters: usize, pairs: &[Pair]) -> anyhow::Result<()> {
    // On a busy machine a step can time out, or collide with a supervisor's repair. The next attempt resumes.
    for _ in 1..ATTEMPTS {
        match Box::pin(attempt(client, nodes, masters, pairs)).await {
            Err(error)
                if !error
                    .downcast_ref::<Problem>()
                    .is_some_and(|problem| problem.exit == Exit::Usage) =>
            {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            result => return result,
        }
    }
    Box::pin(attempt(client, nodes, masters, pairs)).await
}

async fn attempt(client: &Client, nodes: &[String], masters: usize, pairs: &[Pair]) -> anyhow::Result<()> {
    let client = &client.polling();
    for _ in 0..POLLS_MAX {
        let observations = client.poll(nodes).await;
        let known =
            |observation: &Observation| matches!(observation, Observation::Reachable(view) if view.nodes.len() > 1);
        if nodes.iter().filter_map(|node| observations.get(node)).all(known) && !is_unfinished(&observations) {
            return Ok(());
        }
        if observations
            .values()
            .all(|observation| matches!(observation, Observation::Reachable(_)))
        {
            // Polling all nodes lists members under their announced addresses and drops the names given here, so each
            // node is polled separately.
            let mut named = Observations::new();
            for node in nodes {
                named.insert(node.clone(), client.poll_address(node).await);
            }
            if !named
                .values()
                .all(|observation| matches!(observation, Observation::Reachable(_)))
            {
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            // An interrupted creation is resumed. Once the cluster has replicas or keys, the remaining servers join it.
            let steps = match plan_creation(nodes, &named, masters) {
                Err(_) if observations.values().any(known) => {
                    let unjoined = nodes
                        .iter()
                        .filter(|node| observations.get(*node).is_some_and(|it| !known(it)));
                    let invited = unjoined.map(|node| quorate_planner::redis::plan_join(&observations, node));
                    let steps: Result<Vec<Vec<Step>>, _> = invited.collect();
                    steps?.concat()
                }
                steps => steps?,
            };
            introduce(client, nodes, &steps, &observations, &()).await?;
            attach_pairs(client, nodes, pairs).await?;
            return attach_remaining(client, nodes, &()).await.map(drop);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Problem::new("the Redis servers do not answer", "see their logs").into())
}

/// Whether cluster creation is incomplete: no server holds a key, and one has neither slots nor a master.
fn is_unfinished(observations: &Observations) -> bool {
    let is_idle = |view: &View| view.master().is_none() && view.own_line().is_some_and(|own| own.slots.is_empty());
    observations
        .values()
        .all(|observation| matches!(observation, Observation::Reachable(view) if view.keys == 0))
        && observations
            .values()
            .any(|observation| matches!(observation, Observation::Reachable(view) if is_idle(view)))
}

/// The steps that create the cluster. Fails unless the servers are empty.
pub fn plan_creation(nodes: &[String], observations: &Observations, masters: usize) -> anyhow::Result<Vec<Step>> {
    let steps = quorate_planner::redis::create(nodes, observations, masters);
    steps.map_err(|why| {
        let remedy = "name empty servers that run with `cluster-enabled yes`; a cluster that exists is repaired by `quorate redis fix`";
        Problem::usage(why.to_string(), remedy).into()
    })
}

/// Executes the creation steps, then attaches each remaining node to a master as a replica.
pub async fn join(
    client: &Client,
    nodes: &[String],
    steps: &[Step],
    observations: &Observations,
    host: &dyn OperationHost,
) -> anyhow::Result<HealthReport> {
    introduce(client, nodes, steps, observations, host).await?;
    attach_remaining(client, nodes, host).await
}

/// Executes the creation steps, and waits until all nodes know each other.
async fn introduce(
    client: &Client,
    nodes: &[String],
    steps: &[Step],
    observations: &Observations,
    host: &dyn OperationHost,
) -> anyhow::Result<()> {
    for step in steps {
        host.note(step.to_string());
        client
            .execute(step, observations)
            .await
            .with_context(|| step.to_string())?;
    }
    // Until gossip has reached every node, some appear to belong to another cluster.
    for _ in 0..POLLS_MAX {
        let observations = client.poll(nodes).await;
        let knows_all = |observation: &Observation| matches!(observation, Observation::Reachable(view) if view.nodes.len() >= nodes.len() && knows_all_slots(view));
        if observations.values().all(knows_all) {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn attach_pairs(client: &Client, nodes: &[String], pairs: &[Pair]) -> anyhow::Result<()> {
    if pairs.is_empty() {
        return Ok(());
    }
    let observations = client.poll(nodes).await;
    // A cluster that is in use keeps its pairs.
    if observations
        .values()
        .any(|it| matches!(it, Observation::Reachable(view) if view.keys > 0))
    {
        return Ok(());
    }
    let view = |index: usize| {
        let address = nodes.get(index).context("a pair names an unknown server")?;
        match observations.get(address) {
            Some(Observation::Reachable(view)) => Ok(view),
            _ => Err(anyhow::anyhow!("{address} does not answer")),
        }
    };
    let has_slots = |view: &View| view.own_line().is_some_and(|own| !own.slots.is_empty());
    for pair in pairs {
        let (replica, master) = (view(pair.replica)?, view(pair.master)?);
        if has_slots(replica) || !has_slots(master) || replica.master() == Some(&master.id) {
            continue;
        }
        let step = Step::Replicate {
            node: replica.id.clone(),
            master: master.id.clone(),
        };
        client
            .execute(&step, &observations)
            .await
            .with_context(|| step.to_string())?;
    }
    Ok(())
}

async fn attach_remaining(client: &Client, nodes: &[String], host: &dyn OperationHost) -> anyhow::Result<HealthReport> {
    // A repair gives each master one replica. The remaining servers are attached one at a time.
    for _ in nodes {
        let (found, healthy) = repair(&mut Session::new(client, nodes, host), Policy::Store)
            .await
            .map_err(problem)?;
        if !healthy {
            break;
        }
        let observations = client.poll(nodes).await;
        let Some(step) = quorate_planner::redis::plan_extra_replica(&observations) else {
            return Ok(found);
        };
        host.note(step.to_string());
        client
            .execute(&step, &observations)
            .await
            .with_context(|| step.to_string())?;
    }
    Err(problem(not_converging()))
}

/// Whether the node knows the owner of every slot. It learns a master's slots some time after its address, and replies
/// `CLUSTERDOWN` for them until then.
fn knows_all_slots(view: &View) -> bool {
    view.nodes.values().map(|line| line.slots.len()).sum::<usize>() == usize::from(SLOTS)
}

/// Maps the error of a Redis operation to a problem with an exit code.
pub fn problem(error: OperationError) -> anyhow::Error {
    let exit = match error.kind {
        ErrorKind::Invalid => Exit::Usage,
        ErrorKind::Refused => Exit::Refused,
        ErrorKind::Failed | ErrorKind::Cancelled | ErrorKind::NoQuorum => Exit::Failure,
    };
    Problem::new(error.what, error.remedy).exiting(exit).into()
}
