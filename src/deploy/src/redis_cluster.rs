//! Forms a Redis Cluster of empty servers.

use std::time::Duration;

use anyhow::Context as _;
use quorate_model::redis::{HealthReport, Observation, Observations, Policy, SLOTS, Step, View};
use quorate_output::{Exit, Problem};
use quorate_redis::Client;
use quorate_supervisor::redis::operation::{ErrorKind, Host, OperationError, Session, not_converging, repair};

/// The maximum number of polls while waiting for servers to start or to converge.
const STARTS_MAX: usize = 100;

const ATTEMPTS: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

const START_PAUSE: Duration = Duration::from_millis(200);

/// Forms a cluster of empty servers, of which the first `masters` get the slots. Does nothing if they already form a
/// cluster.
pub async fn form(client: &Client, nodes: &[String], masters: usize) -> anyhow::Result<()> {
    // On a busy machine a step can time out, or collide with a supervisor's repair. The next attempt resumes.
    for _ in 1..ATTEMPTS {
        match Box::pin(attempt(client, nodes, masters)).await {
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
    Box::pin(attempt(client, nodes, masters)).await
}

async fn attempt(client: &Client, nodes: &[String], masters: usize) -> anyhow::Result<()> {
    let client = &client.polling();
    for _ in 0..STARTS_MAX {
        let sights = client.poll(nodes).await;
        let known = |sight: &Observation| matches!(sight, Observation::Reachable(view) if view.nodes.len() > 1);
        if nodes.iter().filter_map(|node| sights.get(node)).all(known) && !is_unfinished(&sights) {
            return Ok(());
        }
        if sights.values().all(|sight| matches!(sight, Observation::Reachable(_))) {
            // Polling all nodes lists members under their announced addresses and drops the names given here, so each
            // node is polled separately.
            let mut named = Observations::new();
            for node in nodes {
                named.insert(node.clone(), client.poll_address(node).await);
            }
            if !named.values().all(|sight| matches!(sight, Observation::Reachable(_))) {
                tokio::time::sleep(START_PAUSE).await;
                continue;
            }
            // An interrupted creation is resumed. Once the cluster has replicas or keys, the remaining servers join it.
            let steps = match planned(nodes, &named, masters) {
                Err(_) if sights.values().any(known) => {
                    let lonely = nodes
                        .iter()
                        .filter(|node| sights.get(*node).is_some_and(|it| !known(it)));
                    let invited = lonely.map(|node| quorate_planner::redis::plan_join(&sights, node));
                    let steps: Result<Vec<Vec<Step>>, String> = invited.collect();
                    steps.map_err(anyhow::Error::msg)?.concat()
                }
                steps => steps?,
            };
            return join(client, nodes, &steps, &sights, &()).await.map(drop);
        }
        tokio::time::sleep(START_PAUSE).await;
    }
    Err(Problem::new("the Redis servers do not answer", "see their logs").into())
}

/// Whether cluster creation is incomplete: no server holds a key, and one has neither slots nor a master.
fn is_unfinished(sights: &Observations) -> bool {
    let is_idle = |view: &View| view.master().is_none() && view.own().is_some_and(|own| own.slots.is_empty());
    sights
        .values()
        .all(|sight| matches!(sight, Observation::Reachable(view) if view.keys == 0))
        && sights
            .values()
            .any(|sight| matches!(sight, Observation::Reachable(view) if is_idle(view)))
}

/// The steps that create the cluster. Fails unless the servers are empty.
pub fn planned(nodes: &[String], sights: &Observations, masters: usize) -> anyhow::Result<Vec<Step>> {
    let steps = quorate_planner::redis::create(nodes, sights, masters);
    steps.map_err(|why| {
        let remedy = "name empty servers that run with `cluster-enabled yes`; a cluster that exists is repaired by `quorate redis fix`";
        Problem::usage(why, remedy).into()
    })
}

/// Executes the creation steps, then attaches each remaining node to a master as a replica.
pub async fn join(
    client: &Client,
    nodes: &[String],
    steps: &[Step],
    sights: &Observations,
    host: &dyn Host,
) -> anyhow::Result<HealthReport> {
    for step in steps {
        host.note(step.to_string());
        client.execute(step, sights).await.with_context(|| step.to_string())?;
    }
    // Until gossip has reached every node, some appear to belong to another cluster.
    for _ in 0..STARTS_MAX {
        let sights = client.poll(nodes).await;
        let knows_all = |sight: &Observation| matches!(sight, Observation::Reachable(view) if view.nodes.len() >= nodes.len() && knows_all_slots(view));
        if sights.values().all(knows_all) {
            break;
        }
        tokio::time::sleep(START_PAUSE).await;
    }
    // A repair gives each master one replica. The remaining servers are attached one at a time.
    for _ in nodes {
        let (found, whole) = repair(&mut Session::new(client, nodes, host), Policy::Store)
            .await
            .map_err(problem)?;
        if !whole {
            break;
        }
        let sights = client.poll(nodes).await;
        let Some(step) = quorate_planner::redis::further_replica(&sights) else {
            return Ok(found);
        };
        host.note(step.to_string());
        client.execute(&step, &sights).await.with_context(|| step.to_string())?;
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
