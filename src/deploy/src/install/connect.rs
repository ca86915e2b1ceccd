//! Connects to the Kubernetes API server.

use quorate_kubernetes::Kubernetes;
use quorate_output::Problem;

/// Connects with the credentials of `kubectl`, or of this pod's service account.
pub async fn kubernetes(namespace: &str) -> Result<Kubernetes, Problem> {
    Kubernetes::from_kubeconfig(namespace).await.map_err(|error| {
        Problem::new(
            "no Kubernetes API can be reached",
            "`kubectl get nodes` must work here: see KUBECONFIG",
        )
        .because(error)
    })
}
