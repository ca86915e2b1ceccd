//! Checks a request against the live cluster and turns it into a task. This changes nothing, so it is also the dry run.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::rest::{
    RedisAddRequest, RedisFixRequest, RedisRebalanceRequest, RedisRemoveRequest, RedisReshardRequest,
    RedisRollbackRequest, RedisSwitchoverRequest,
};
use quorate_dns::Freshness;
use quorate_model::redis::{
    HealthReport, JoinRequest, Members, NodeId, Observations, Policy, SlotMigration, SlotSet, Step, Task, name_of,
};
use quorate_planner::redis::{self as planner, SlotSelection, reachable_views};
use serde::Serialize;
use serde_json::{Value, json};

use super::members::{last_replica_warning, needs_vacating, server_at};
use super::{ErrorKind, OperationError, Session, capacity};

/// The API must answer within its request timeout. A job checks the capacity again, without a limit.
const MEASURE_MAX: Duration = Duration::from_secs(12);

/// An operator's request. It serializes as the body of its route.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub enum Operation {
    /// Hands a master's slots to its replica.
    Switchover(RedisSwitchoverRequest),
    /// Makes every possible repair.
    Fix(RedisFixRequest),
    /// Migrates slots to one master.
    Reshard(RedisReshardRequest),
    /// Evens out the slots.
    Rebalance(RedisRebalanceRequest),
    /// Adds a server.
    Add(RedisAddRequest),
    /// Removes a node.
    Remove(RedisRemoveRequest),
    /// Reverts open slot migrations.
    Rollback(RedisRollbackRequest),
}

/// What an operation would do.
#[derive(Debug, Clone)]
pub struct Preview {
    /// The task to run.
    pub task: Task,
    /// The plan as text.
    pub lines: Vec<String>,
    /// The plan as JSON: steps, migrations, or for `fix` the findings.
    pub details: Value,
    /// The number of slots to migrate, if known.
    pub slots: usize,
    /// Set if the keys do not fit into their target. The task must not be run then.
    pub refusal: Option<OperationError>,
}

impl Operation {
    /// The path of its route.
    #[must_use]
    pub const fn path(&self) -> &'static str {
        match self {
            Self::Switchover(_) => "/v1/redis/switchover",
            Self::Fix(_) => "/v1/redis/fix",
            Self::Reshard(_) => "/v1/redis/reshard",
            Self::Rebalance(_) => "/v1/redis/rebalance",
            Self::Add(_) => "/v1/redis/add",
            Self::Remove(_) => "/v1/redis/remove",
            Self::Rollback(_) => "/v1/redis/rollback",
        }
    }

    /// Whether only the plan is wanted.
    #[must_use]
    pub const fn is_dry_run(&self) -> bool {
        match self {
            Self::Switchover(request) => request.dry_run,
            Self::Fix(request) => request.dry_run,
            Self::Reshard(request) => request.dry_run,
            Self::Rebalance(request) => request.dry_run,
            Self::Add(request) => request.dry_run,
            Self::Remove(request) => request.dry_run,
            Self::Rollback(request) => request.dry_run,
        }
    }
}

/// Plans an operation.
///
/// # Errors
/// If the request is malformed, or the cluster does not allow it.
pub async fn prepare(session: &mut Session<'_>, operation: &Operation) -> Result<Preview, OperationError> {
    let mut policy = Policy::Store;
    match operation {
        Operation::Add(request) => drop(session.seeds.insert(request.node.clone())),
        Operation::Fix(request) => policy = request.policy,
        _ => {}
    }
    let (observations, report) = session.check(policy).await?;
    let cluster = Snapshot {
        session,
        observations,
        report,
        count_keys: operation.is_dry_run(),
    };
    match operation {
        Operation::Switchover(request) => cluster.switchover(request).await,
        Operation::Fix(_) => Ok(cluster.fix(policy)),
        Operation::Reshard(request) => Box::pin(cluster.reshard(request)).await,
        Operation::Rebalance(request) => Box::pin(cluster.rebalance(request)).await,
        Operation::Add(request) => Box::pin(cluster.add(request)).await,
        Operation::Remove(request) => Box::pin(cluster.remove(request)).await,
        Operation::Rollback(request) => Box::pin(cluster.rollback(request)).await,
    }
}

/// Shows a task or migration with its nodes named as in the status.
pub(crate) fn with_addresses(shown: &impl ToString, members: &Members) -> String {
    members.keys().fold(shown.to_string(), |text, id| {
        text.replace(&format!(" {id}"), &format!(" {}", name_of(members, id)))
    })
}

/// The poll that a request is planned on.
struct Snapshot<'a> {
    session: &'a Session<'a>,
    observations: Observations,
    report: HealthReport,
    /// Whether to count the keys of every migration, which can take seconds.
    count_keys: bool,
}

impl Snapshot<'_> {
    async fn switchover(&self, request: &RedisSwitchoverRequest) -> Result<Preview, OperationError> {
        let from = self.node(&request.node).await?;
        let to = self.nodes(request.to.as_slice()).await?;
        let to = planner::switchover_target(&self.observations, &from, to.first()).map_err(OperationError::refused)?;
        let step = Step::HandOver {
            node: to.clone(),
            from: from.clone(),
        };
        Ok(self.steps(Task::Switchover { from, to }, &[step]))
    }

    fn fix(&self, policy: Policy) -> Preview {
        let members = self.report.members.clone().unwrap_or_default();
        let findings = self
            .report
            .findings
            .iter()
            .map(|it| format!("{}: {}", it.problem, it.describe_repair(&members)));
        let mut lines: Vec<String> = findings.collect();
        if lines.is_empty() {
            lines.push("nothing needs repair".to_owned());
        }
        Preview {
            task: Task::Fix { policy },
            lines,
            details: json!(self.report),
            slots: 0,
            refusal: None,
        }
    }

    async fn reshard(&self, request: &RedisReshardRequest) -> Result<Preview, OperationError> {
        let remedy = "give either `range`, such as `0-99 5000`, or `slots` with an optional `from`";
        let invalid = |what: String| OperationError::new(ErrorKind::Invalid, what, remedy);
        let wanted = match (&request.range, request.slots) {
            (Some(range), None) if request.from.is_empty() => {
                SlotSelection::Slots(range.parse::<SlotSet>().map_err(|error| invalid(error.to_string()))?)
            }
            (None, Some(number)) => SlotSelection::Number(number, self.nodes(&request.from).await?),
            _ => {
                return Err(invalid(
                    "the request does not specify which slots to migrate".to_owned(),
                ));
            }
        };
        let to = self.node(&request.to).await?;
        let migrations = planner::reshard(&self.observations, &to, &wanted).map_err(OperationError::refused)?;
        // One of the target's own slots, by which a resumed job finds its successor if the target has failed over.
        let anchor_slot = self
            .report
            .shards
            .iter()
            .find(|shard| shard.master == to)
            .and_then(|shard| shard.slots.iter().next());
        self.migrations(
            Task::Reshard {
                migrations: migrations.clone(),
                anchor_slot,
            },
            &migrations,
        )
        .await
    }

    async fn rebalance(&self, request: &RedisRebalanceRequest) -> Result<Preview, OperationError> {
        let mut weights = BTreeMap::new();
        for (name, weight) in &request.weights {
            weights.insert(self.node(name).await?, *weight);
        }
        let migrations = planner::rebalance(&self.observations, &weights).map_err(OperationError::refused)?;
        let masters = reachable_views(&self.observations)
            .filter(|view| view.master().is_none())
            .map(|view| view.id.clone())
            .collect();
        self.migrations(Task::Rebalance { weights, masters }, &migrations).await
    }

    async fn add(&self, request: &RedisAddRequest) -> Result<Preview, OperationError> {
        if request.master && request.replica_of.is_some() {
            return Err(OperationError::new(
                ErrorKind::Invalid,
                "`master` and `replica_of` are both set",
                "give one of them",
            ));
        }
        let address = self.address(&request.node).await;
        let replica_of = self.nodes(request.replica_of.as_slice()).await?.pop();
        let node = &server_at(&self.observations, &address)?.id;
        let (mut observations, mut loss) = (self.observations.clone(), None);
        if request.delete_its_data {
            let keys = planner::non_member_keys(&observations, &address).map_err(OperationError::refused)?;
            loss = Some(format!(
                "{address} loses its {keys} keys, and then joins as an empty server does"
            ));
            observations = planner::simulate_reset(&observations, &address);
        }
        let mut steps = planner::plan_join(&observations, &address).map_err(OperationError::refused)?;
        if !request.master {
            steps.push(
                planner::plan_replication(&observations, node, replica_of.as_ref()).map_err(OperationError::refused)?,
            );
        }
        let erase = request.delete_its_data.then(|| node.clone());
        let mut preview = self.steps(
            Task::Add(JoinRequest {
                address,
                master: request.master,
                replica_of,
                erase,
            }),
            &steps,
        );
        preview.lines.splice(..0, loss);
        preview.lines.push("it gets the ACL users that it lacks".to_owned());
        if request.master {
            preview
                .lines
                .push("then it gets its share of the slots, as with `quorate redis rebalance`".to_owned());
        }
        Ok(preview)
    }

    async fn remove(&self, request: &RedisRemoveRequest) -> Result<Preview, OperationError> {
        let node = self.node(&request.node).await?;
        // To vacate a master is to migrate all its slots to other masters.
        if !needs_vacating(&self.observations, &node) {
            let steps = planner::plan_removal(&self.observations, &node).map_err(OperationError::refused)?;
            let warning = last_replica_warning(&self.report, &node);
            let mut preview = self.steps(
                Task::Remove {
                    node,
                    replicas: Vec::new(),
                },
                &steps,
            );
            preview.lines.extend(warning);
            return Ok(preview);
        }
        let migrations = planner::vacate(&self.observations, &node).map_err(OperationError::refused)?;
        let replicas = planner::replicas_of(&node, &self.observations)
            .map(|view| view.id.clone())
            .collect();
        let mut preview = self.migrations(Task::Remove { node, replicas }, &migrations).await?;
        preview
            .lines
            .push("then its replicas are reassigned, and it is emptied and forgotten".to_owned());
        Ok(preview)
    }

    async fn rollback(&self, request: &RedisRollbackRequest) -> Result<Preview, OperationError> {
        let migrations = planner::open_migrations(&self.observations);
        let reversed: Vec<SlotMigration> = migrations
            .iter()
            .cloned()
            .map(|SlotMigration { from, to, slots }| SlotMigration {
                from: to,
                to: from,
                slots,
            })
            .collect();
        self.migrations(
            Task::Rollback {
                migrations,
                offline: request.offline,
            },
            &reversed,
        )
        .await
    }

    fn steps(&self, task: Task, steps: &[Step]) -> Preview {
        let members = self.report.members.clone().unwrap_or_default();
        let lines = steps.iter().map(|step| step.describe(&members)).collect();
        Preview {
            task,
            lines,
            details: json!(steps),
            slots: 0,
            refusal: None,
        }
    }

    async fn migrations(&self, task: Task, migrations: &[SlotMigration]) -> Result<Preview, OperationError> {
        let mut preview = Preview {
            task,
            lines: migrations.iter().map(ToString::to_string).collect(),
            details: json!(migrations),
            slots: migrations.iter().map(|migration| migration.slots.len()).sum(),
            refusal: None,
        };
        let limit = self.session.supervision.as_ref().map_or(Duration::MAX, |_| MEASURE_MAX);
        let measured = tokio::time::timeout(limit, Box::pin(self.measure(migrations, &mut preview))).await;
        match measured {
            Ok(result) => result?,
            Err(_) => preview.lines.push(format!(
                "the keys were not measured within {MEASURE_MAX:?}; the job checks the capacity first, and so does `--dry-run --direct`"
            )),
        }
        let members = self.report.members.clone().unwrap_or_default();
        preview.lines = preview
            .lines
            .iter()
            .map(|line| with_addresses(line, &members))
            .collect();
        if migrations.is_empty() {
            preview.lines.push("nothing would move".to_owned());
        }
        Ok(preview)
    }

    async fn measure(&self, migrations: &[SlotMigration], preview: &mut Preview) -> Result<(), OperationError> {
        if self.count_keys {
            let mut measured = Vec::new();
            for migration in migrations {
                measured.push(capacity::measure(self.session.client, migration, &self.observations).await?);
            }
            (preview.lines, preview.details) = (measured.iter().map(ToString::to_string).collect(), json!(measured));
        }
        // A rollback may use the memory that other migrations must leave free, and has its own check.
        if !matches!(preview.task, Task::Rollback { .. }) {
            preview.refusal =
                capacity::refusal(self.session, migrations, &self.observations, &mut preview.lines).await?;
        }
        Ok(())
    }

    async fn node(&self, name: &str) -> Result<NodeId, OperationError> {
        planner::find_node(&self.observations, &self.address(name).await).map_err(OperationError::refused)
    }

    async fn nodes(&self, names: &[String]) -> Result<Vec<NodeId>, OperationError> {
        let mut nodes = Vec::new();
        for name in names {
            nodes.push(self.node(name).await?);
        }
        Ok(nodes)
    }

    /// For `hostname:port`, the address by which the cluster knows that node. Any other name is returned unchanged.
    async fn address(&self, name: &str) -> String {
        let resolved = Box::pin(quorate_dns::resolve(name, Freshness::CURRENT))
            .await
            .unwrap_or_default();
        let mut addresses = resolved
            .iter()
            .map(|address| format!("{}:{}", address.ip(), address.port()));
        addresses
            .find(|address| planner::find_node(&self.observations, address).is_ok())
            .unwrap_or_else(|| name.to_owned())
    }
}
