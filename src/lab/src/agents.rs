//! Builds the common part of the command line of a lab's Redis and SeaweedFS agents.

use anyhow::Context as _;
use quorate_api::pki::CA_CERT;
use tokio::process::Command;

use super::dir::LabDir;
use super::spec::LabSpec;

/// Runs `quorate` as the agent of server `id`, linked to the supervisors. It ends with this process, however that ends.
///
/// The link is set through variables, which an earlier release in `programs/` ignores; it would refuse the flags.
pub(super) fn command(dir: &LabDir, spec: &LabSpec, id: &str, cluster: &str, metrics: &str) -> anyhow::Result<Command> {
    let links = Vec::from_iter(spec.supervisor_ports().into_iter().map(|it| it.link));
    let tier = spec.clusters().into_iter().next().context("the lab has no id")?.id;
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "KILL"])
        .arg(dir.program(id)?)
        .env("QUORATE_AGENT_SUPERVISORS", links.join(","))
        .env("QUORATE_AGENT_TIER", tier)
        .env("QUORATE_AGENT_CLUSTER", cluster)
        .env("QUORATE_AGENT_CACERT", dir.pki().join(CA_CERT))
        .env("QUORATE_AGENT_CERT", dir.pki().join(format!("{id}.crt")))
        .env("QUORATE_AGENT_KEY", dir.pki().join(format!("{id}.key")))
        .env("QUORATE_AGENT_METRICS_LISTEN", metrics);
    Ok(command)
}
