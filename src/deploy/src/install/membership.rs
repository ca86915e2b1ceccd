//! The hooks by which a pod of the inference route joins and leaves the Service `triton`.
//!
//! Only a new or deleted pod needs the API server, which has just created or deleted it. A restarted container keeps its label.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::connect::kubernetes;
use crate::kubernetes::node_local::SERVING;
use crate::kubernetes::route::NAME;

/// How long a deleted pod waits for another one on its node.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time for the endpoint controller and kube-proxy to apply a label change on a busy cluster.
const PROPAGATION: Duration = Duration::from_secs(10);

/// The pod in which a hook runs.
#[derive(Debug, Clone, clap::Args)]
pub struct Member {
    /// The pod's name
    #[arg(long, env = "QUORATE_POD", hide_env_values = true)]
    pod: String,
    /// The pod's namespace
    #[arg(long, env = "QUORATE_POD_NAMESPACE", hide_env_values = true)]
    namespace: String,
    /// The pod's label `quorate.io/serving` when its container started
    #[arg(long, env = "QUORATE_SERVING", hide_env_values = true)]
    serving: Option<String>,
}

impl Member {
    /// Sets the label that the Service selects.
    pub async fn join(&self) -> anyhow::Result<()> {
        if self.serving.as_deref() != Some("true") {
            kubernetes(&self.namespace)
                .await?
                .label(&self.pod, SERVING, "true")
                .await?;
        }
        Ok(())
    }

    /// Clears the label of a deleted pod, and waits until no new connection arrives.
    pub async fn leave(&self) -> anyhow::Result<()> {
        let (api, deadline) = (kubernetes(&self.namespace).await?, Instant::now() + SUCCESSOR_TIMEOUT);
        loop {
            let pods = api
                .list_pods(&format!("app.kubernetes.io/name={NAME},{SERVING}=true"))
                .await?;
            let Some(own) = pods.iter().find(|pod| pod.object.name == self.pod && pod.deleted) else {
                return Ok(());
            };
            if Instant::now() >= deadline || pods.iter().any(|pod| pod.ready && pod.machine == own.machine) {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        api.label(&self.pod, SERVING, "false").await?;
        sleep(PROPAGATION).await;
        Ok(())
    }
}
