//! The Jobs that restore each MariaDB cluster onto its first node's volume, before the tier is installed.
//!
//! They are not part of the folder: Helm and Argo CD would delete the claim, and the data, when it left the folder again.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Container, PersistentVolumeClaim};
use quorate_output::Problem;
use serde_json::Value;

use super::repository;
use crate::kubernetes::builders::{
    App, NAME_LABEL, PRIVATE, claim, claim_volume, config_map_volume, container, gpu_toleration, on_nodes_of,
    resources, secret_volume, strings, tolerate, value, words,
};
use crate::kubernetes::tier::{files_name, job_spec};
use crate::site::quorate_yaml::layout::pods::{CONFIG, DATA, SECRETS};
use crate::site::quorate_yaml::{Backup, Database, FILE, Values};

const LABEL: &str = "quorate-restore";

/// A claim and a Job per MariaDB cluster. `point` has the options of `quorate restore` that select the restore point.
pub fn restore_jobs(values: &Values, point: &[String]) -> Result<Vec<Value>, Problem> {
    let backup = values.backup.as_ref().ok_or_else(|| {
        Problem::usage(
            format!("{FILE} has no `backup` section"),
            "add one that names the repository",
        )
    })?;
    let clusters = values.clusters.iter();
    let saved = clusters.filter(|(name, _)| !backup.schedule.exclude.contains(*name));
    let objects = Vec::from_iter(saved.flat_map(|(name, database)| objects(values, backup, name, database, point)));
    if objects.is_empty() {
        return Err(Problem::usage(
            "this tier backs up no MariaDB cluster, so it needs no restore Job",
            "install it, then run `kubectl quorate restore --new-tier --finish`",
        ));
    }
    Ok(objects)
}

fn objects(values: &Values, backup: &Backup, cluster: &str, database: &Database, point: &[String]) -> [Value; 2] {
    let mut arguments = words(&["restore", "--new-tier", &format!("--cluster={cluster}")]);
    arguments.push(format!("--agent-config={CONFIG}/{cluster}-0.yaml"));
    arguments.extend_from_slice(point);
    // The volume binds to this pod's node, which must therefore have room for the database.
    let [request, limit] =
        [database.memory_mib, database.memory_mib.max(backup.memory_mib)].map(|it| format!("{it}Mi"));
    let restore = Container {
        command: Some(repository::command(arguments)),
        ..container(Backup::NAME, &database.image, resources("100m", &request, &limit))
    };
    // The StatefulSet uses an existing claim of this name.
    let (data, files) = (format!("data-{cluster}-0"), files_name(cluster));
    let volumes = vec![
        (DATA, claim_volume("data", &data)),
        (CONFIG, config_map_volume("agent", &files)),
        (SECRETS, secret_volume("secrets", &files, PRIVATE, None)),
    ];
    let mut pod = on_nodes_of(repository::pod(values, backup, restore, volumes), &database.pod);
    pod.restart_policy = Some("Never".to_owned());
    let app = App::new(&values.namespace, LABEL);
    let mut claim = PersistentVolumeClaim {
        metadata: app.metadata_named(&data),
        spec: Some(claim(&database.disk.size, database.disk.storage_class.as_deref())),
        status: None,
    };
    claim.metadata.labels = Some(strings(&[(NAME_LABEL, cluster)]));
    let job = Job {
        metadata: app.metadata_named(&format!("restore-{cluster}")),
        spec: Some(job_spec(LABEL, tolerate(pod, [gpu_toleration()]), 0)),
        status: None,
    };
    [value(&claim), value(&job)]
}
