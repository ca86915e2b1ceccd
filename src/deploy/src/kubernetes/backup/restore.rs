//! The Jobs that restore each MariaDB cluster onto its first node's volume, before the tier is installed.
//!
//! They are not part of the folder: Helm and Argo CD would delete the claim, and the data, when it left the folder again.

use quorate_output::Problem;
use serde_json::{Value, json};

use super::{WORK, mount, repository_pod};
use crate::kubernetes::objects::{NAME, claim, labels};
use crate::kubernetes::placement::on_nodes_of;
use crate::site::quorate_yaml::layout::pods::SECRETS;
use crate::site::quorate_yaml::{FILE, Values};

const LABEL: &str = "quorate-restore";
const AGENT_CONFIG: &str = "/etc/quorate/config";

/// A claim and a Job per MariaDB cluster. `point` has the options of `quorate restore` that select the restore point.
pub fn restore_jobs(values: &Values, point: &[String]) -> Result<Vec<Value>, Problem> {
    let backup = values.backup.as_ref().ok_or_else(|| {
        Problem::usage(
            format!("{FILE} has no `backup` section"),
            "add one that names the repository",
        )
    })?;
    let mut objects = Vec::new();
    for (cluster, database) in values
        .clusters
        .iter()
        .filter(|(name, _)| !backup.schedule.exclude.contains(*name))
    {
        let mut arguments = ["restore", "--new-tier"].map(str::to_owned).to_vec();
        arguments.extend([
            format!("--cluster={cluster}"),
            format!("--agent-config={AGENT_CONFIG}/{cluster}-0.yaml"),
        ]);
        arguments.extend_from_slice(point);
        let memory_mib = database.memory_mib.max(backup.memory_mib);
        let pod = repository_pod(values, backup, &database.image, &arguments, memory_mib);
        let mut pod = on_nodes_of(pod, &database.pod);
        pod["restartPolicy"] = "Never".into();
        // The volume binds to this pod's node, which must therefore have room for the database.
        pod["containers"][0]["resources"]["requests"]["memory"] = format!("{}Mi", database.memory_mib).into();
        // The StatefulSet uses an existing claim of this name.
        let (data, files) = (format!("data-{cluster}-0"), format!("quorate-{cluster}"));
        mount(
            &mut pod,
            WORK,
            json!({"name": "data", "persistentVolumeClaim": {"claimName": data}}),
        );
        mount(
            &mut pod,
            AGENT_CONFIG,
            json!({"name": "agent", "configMap": {"name": files}}),
        );
        mount(
            &mut pod,
            SECRETS,
            json!({"name": "secrets", "secret": {"secretName": files, "defaultMode": 0o440}}),
        );
        objects.push(json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"name": data, "namespace": values.namespace, "labels": {NAME: cluster}},
            "spec": claim(&database.disk),
        }));
        objects.push(json!({
            "apiVersion": "batch/v1", "kind": "Job",
            "metadata": {"name": format!("restore-{cluster}"), "namespace": values.namespace, "labels": labels(LABEL)},
            "spec": {"backoffLimit": 0, "template": {"metadata": {"labels": {NAME: LABEL}}, "spec": pod}},
        }));
    }
    if objects.is_empty() {
        return Err(Problem::usage(
            "this tier backs up no MariaDB cluster, so it needs no restore Job",
            "install it, then run `kubectl quorate restore --new-tier --finish`",
        ));
    }
    Ok(objects)
}
