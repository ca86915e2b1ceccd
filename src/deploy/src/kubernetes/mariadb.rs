//! A MariaDB cluster: a StatefulSet whose main container is MariaDB's own image, with the agent as its first process.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde_json::Value;

use super::builders::{
    App, SETTINGS, annotate, config_map_volume, container, digest, field_env, host_env, mount, place, ports, read_only,
    resources, secret_env, task_container, words,
};
use super::files::Files;
use super::tier::{self, MYSQL, PROGRAM, PROGRAM_DIR, files_name};
use crate::site::quorate_yaml::layout::mariadb::{PROXY_PORT, names, option_file};
use crate::site::quorate_yaml::layout::pods::{CONFIG, DATA, METRICS, SECRETS};
use crate::site::quorate_yaml::{Database, Values};
use crate::site::{Site, roles};

const PORTS: [(&str, u16); 2] = [("door", PROXY_PORT), ("metrics", METRICS)];

/// Adds the configurations of the cluster `name` to `files`, and returns its objects.
pub(super) fn render(site: &Site, values: &Values, name: &str, files: &mut Files) -> anyhow::Result<Vec<Value>> {
    let cluster = site.mariadb.iter().find(|it| it.name == name);
    let Some((cluster, database)) = cluster.zip(values.clusters.get(name)) else {
        return Ok(Vec::new());
    };
    // Only the first node's configuration is hashed: the others differ only in name and server id, and adding a node must not
    // restart them.
    let mut first = None;
    for node in &cluster.nodes {
        let config = roles::agent(site, cluster, node);
        first.get_or_insert(files.config(format!("config/{}.yaml", node.member.id), &config)?);
    }
    let mut settings = first.unwrap_or_default();
    if let Some(file) = option_file(name, database) {
        let options = options(database);
        settings += &options;
        files.put(format!("config/{file}"), options);
    }
    let (app, pod) = (App::tier(name), place(pod(values, name, database), &database.pod));
    let mut set = tier::stateful_set(app, name, database.nodes, &database.disk, pod);
    annotate(&mut set.template, SETTINGS, &digest(&settings));
    Ok(vec![
        app.headless_service(name, &PORTS),
        app.disruption_budget(),
        tier::network_policy(app, vec![tier::open(PORTS.map(|(name, _)| name))]),
        app.stateful_set(set),
    ])
}

/// The path of the file with a cluster's rotated passwords.
pub(super) fn rotated_file(cluster: &str) -> String {
    format!("secrets/{cluster}/{}", quorate_mariadb::rotated::FILE)
}

/// The content of the option file.
fn options(database: &Database) -> String {
    let mut text = "[mariadbd]\n".to_owned();
    for (name, value) in &database.settings {
        text += &format!("{name} = \"{}\"\n", value.replace('\\', "\\\\").replace('"', "\\\""));
    }
    text
}

fn pod(values: &Values, name: &str, database: &Database) -> PodSpec {
    let (memory, config) = (
        format!("{}Mi", database.memory_mib),
        format!("{CONFIG}/$(POD_NAME).yaml"),
    );
    let server = Container {
        command: Some(words(&[PROGRAM, "agent", "--config", &config, "--log-format", "json"])),
        env: Some(vec![field_env("POD_NAME", "metadata.name"), host_env()]),
        ports: Some(ports(&PORTS)),
        volume_mounts: Some(vec![
            mount("program", PROGRAM_DIR),
            mount("data", DATA),
            mount("tmp", "/tmp"),
            read_only("config", CONFIG),
            read_only("secrets", SECRETS),
        ]),
        ..container("mariadb", &database.image, resources("250m", &memory, &memory))
    };
    let server = tier::with_probes(server, "metrics", "HTTP", Some((2, 2)));
    let volumes = vec![
        config_map_volume("config", &files_name(name)),
        tier::secrets_volume(values, &files_name(name), names(name, database)),
    ];
    PodSpec {
        // Allows time for the switchover that precedes a planned stop of the primary.
        termination_grace_period_seconds: Some(60),
        ..tier::server_pod(values, MYSQL, server, volumes)
    }
}

/// The start of a command line for the `mariadb` client, which connects through a router.
pub(super) fn client_command(values: &Values) -> String {
    let tls = if values.self_signed_tls { "" } else { " --skip-ssl" };
    format!("mariadb --no-defaults{tls}")
}

/// A container that runs a shell script in a cluster's image. The client's password is one key of a Secret.
pub(super) fn client(name: &str, database: &Database, script: &str, (secret, key): (&str, &str)) -> Container {
    Container {
        command: Some(words(&["sh", "-c", script])),
        env: Some(vec![secret_env("MYSQL_PWD", secret, key)]),
        ..task_container(name, &database.image)
    }
}
