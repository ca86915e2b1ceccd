//! `platform restart`: a rolling restart of each workload, in the order of an upgrade.

use quorate_output::{Console, Exit, Problem};
use serde_json::Value;

use super::installation::Installation;
use super::options::{Target, Timeout};
use super::step::Step;
use super::wait::Waiter;
use crate::kubernetes::inspect::{Readiness, find, is_in_tier, name, namespace, reference};

#[derive(Debug, Clone, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    target: Target,
    /// Only these workloads, such as `mariadb`; `triton` selects all pools and `seaweedfs` all its servers
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    only: Vec<String>,
    #[command(flatten)]
    timeout: Timeout,
}

pub(super) async fn run(console: Console, options: &Options) -> anyhow::Result<Exit> {
    let installation = Installation::load(&options.target.dir).await?;
    let (kubectl, servers) = (&installation.kubectl, installation.servers());
    let selected = select(&servers, &options.only)?;
    require_ready_tier(&servers, &kubectl.live(&servers).await?)?;
    let waiter = Waiter {
        console,
        kubectl,
        timeout: options.timeout,
    };
    if !options.target.dry_run {
        for workload in &selected {
            restart(&installation, waiter, workload).await?;
        }
    }
    let steps = Vec::from_iter(selected.iter().map(|it| Step::on("restart", it)));
    options
        .target
        .report(console, &steps, "restarted: all new pods are ready")
}

async fn restart(installation: &Installation, waiter: Waiter<'_>, workload: &Value) -> anyhow::Result<()> {
    let (kubectl, target) = (waiter.kubectl, reference(workload));
    // Kubernetes restarts pod 0 last. If the switchover is refused, each primary still hands over when it stops.
    if is_in_tier(workload)
        && installation.values.clusters.contains_key(name(workload))
        && let Err(error) = kubectl.switch_over(&format!("{}-0", name(workload)), "restart").await
    {
        waiter
            .console
            .remark(format_args!("warning: the primary will not restart last: {error}"));
    }
    kubectl
        .run(
            &["rollout", "restart", &target, "--namespace", namespace(workload)],
            &[],
        )
        .await?;
    waiter.ready(&target, std::slice::from_ref(workload)).await
}

/// A name selects that workload, or else the Triton pools, or else the workloads that begin with it.
fn select<'a>(servers: &'a [Value], only: &[String]) -> Result<Vec<&'a Value>, Problem> {
    let selects = |wanted: &str, server: &Value| {
        if servers.iter().any(|it| name(it) == wanted) {
            return name(server) == wanted;
        }
        name(server).starts_with(&format!("{wanted}-")) && !(wanted == "triton" && is_in_tier(server))
    };
    if let Some(unknown) = only.iter().find(|wanted| !servers.iter().any(|it| selects(wanted, it))) {
        let names = Vec::from_iter(servers.iter().map(name)).join(", ");
        return Err(Problem::usage(
            format!("there is no workload `{unknown}`"),
            format!("use --only with any of: {names}"),
        ));
    }
    Ok(servers
        .iter()
        .filter(|it| only.is_empty() || only.iter().any(|wanted| selects(wanted, it)))
        .collect())
}

/// In a degraded tier a restart could stop the last copy, and new Triton pods might get no models.
fn require_ready_tier(servers: &[Value], live: &[Value]) -> Result<(), Problem> {
    for server in servers.iter().filter(|it| is_in_tier(it)) {
        let Readiness {
            ready,
            desired,
            complete,
        } = Readiness::of(find(live, server).unwrap_or(server));
        if !complete {
            let problem = format!(
                "{} is degraded or rolling out: {ready} of {desired} pods are ready",
                reference(server)
            );
            let remedy = "see `quorate platform status`; to restart one faulty pod, delete it with kubectl";
            return Err(Problem::new(problem, remedy).exiting(Exit::Refused));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::COMPONENT;
    use serde_json::json;

    use super::*;

    fn servers() -> Vec<Value> {
        let mut servers = ["mariadb-router", "mariadb", "triton-cache", "triton-blue"].map(|name| {
            json!({
                "kind": "Deployment", "metadata": {"name": name, "generation": 1},
                "status": {"observedGeneration": 1, "replicas": 1, "readyReplicas": 1, "updatedReplicas": 1, "availableReplicas": 1},
            })
        });
        servers[3]["metadata"]["labels"][COMPONENT] = "triton".into();
        servers.to_vec()
    }

    #[test]
    fn names_select_workloads_in_installation_order() {
        let servers = servers();
        let selected = select(&servers, &["triton".to_owned(), "mariadb".to_owned()]).unwrap();
        assert_eq!(
            Vec::from_iter(selected.into_iter().map(name)),
            ["mariadb", "triton-blue"]
        );
        assert_eq!(select(&servers, &["maria".to_owned()]).unwrap_err().exit, Exit::Usage);
    }

    #[test]
    fn only_a_degraded_tier_refuses_the_restart() {
        let mut live = servers();
        live[3]["status"]["readyReplicas"] = 0.into();
        require_ready_tier(&servers(), &live).unwrap();
        live[1]["status"]["readyReplicas"] = 0.into();
        assert_eq!(require_ready_tier(&servers(), &live).unwrap_err().exit, Exit::Refused);
    }
}
