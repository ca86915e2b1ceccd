//! `redis create`: forms a cluster of empty servers. There is nothing to supervise yet, so it always acts directly.

use quorate_deploy::redis_cluster::{join, plan_creation};
use quorate_output::{Console, Exit};

use super::execute::Terminal;
use super::show::{exit, show};
use super::target::Target;

pub(super) async fn create(
    console: Console,
    target: &Target,
    masters: Option<usize>,
    dry_run: bool,
) -> anyhow::Result<Exit> {
    let client = target.client()?;
    let observations = client.poll_with_retries(&target.nodes).await;
    let steps = plan_creation(&target.nodes, &observations, masters.unwrap_or(target.nodes.len() / 2))?;
    if dry_run {
        if console.json {
            console.document(&steps)?;
        } else {
            steps.iter().for_each(|step| console.line(step));
            console.line("then the other nodes become replicas, each of a master that has none");
        }
        return Ok(Exit::Ok);
    }
    let found = join(&client, &target.nodes, &steps, &observations, &Terminal::new(console)).await?;
    show(console, &found)?;
    Ok(exit(&found))
}
