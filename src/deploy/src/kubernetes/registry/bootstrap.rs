//! The Job that creates the model registry's database and account. It runs in the tier's namespace, which has the admin password.

use k8s_openapi::api::core::v1::Container;
use quorate_sql::quote::literal;
use serde_json::Value;

use crate::kubernetes::builders::{PRIVATE, pod, read_only, secret_volume, value};
use crate::kubernetes::chart::Generated;
use crate::kubernetes::files::Files;
use crate::kubernetes::mariadb;
use crate::kubernetes::tier::{self, MYSQL, files_name};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::platform::{DATABASE_PASSWORD, REGISTRY, originals, secret_path};
use crate::site::quorate_yaml::platform::Platform;

/// The name of the database and of its account.
pub(crate) const DATABASE: &str = "model_registry";
const SECRET: &str = "quorate-model-registry";
const SCRIPT: &str = "database.sql";

/// The Secret with the script. It also keeps the registry's originals in the tier's namespace.
pub(crate) fn secret(values: &Values) -> Generated {
    Generated::new(SECRET, originals(values).into_iter().chain([secret_path(SCRIPT)]))
}

/// Adds the idempotent SQL script to `files`. A restored database may already have the account, with another password.
pub(crate) fn render_script(values: &Values, originals: &Files, files: &mut Files) -> anyhow::Result<()> {
    if !values.platform.as_ref().is_some_and(Platform::has_registry) {
        return Ok(());
    }
    let account = format!("'{DATABASE}'@'%'");
    let password = literal(originals.text(&secret_path(DATABASE_PASSWORD))?.trim());
    let script = format!(
        "SET sql_mode = '';\n\
         CREATE DATABASE IF NOT EXISTS {DATABASE};\n\
         CREATE USER IF NOT EXISTS {account} IDENTIFIED BY {password};\n\
         ALTER USER {account} IDENTIFIED BY {password};\n\
         GRANT ALL ON {DATABASE}.* TO {account};\n"
    );
    files.put(secret_path(SCRIPT), script);
    Ok(())
}

pub(crate) fn job(values: &Values, cluster: &str) -> Value {
    let client = mariadb::client_command(values);
    let client = format!("{client} --connect-timeout=5 -h {cluster}-rw -u admin < /etc/quorate/{SCRIPT}");
    // After an error the client echoes the statement, and with it the password.
    let run = format!("until output=$({client} 2>&1); do echo \"$output\" | grep -v IDENTIFIED; sleep 2; done");
    let database = values.clusters.get(cluster).cloned().unwrap_or_default();
    let create = Container {
        volume_mounts: Some(vec![read_only("secrets", "/etc/quorate")]),
        ..mariadb::client("create", &database, &run, (&files_name(cluster), "admin"))
    };
    let mut pod = pod(
        MYSQL,
        vec![create],
        vec![secret_volume("secrets", SECRET, PRIVATE, None)],
    );
    pod.enable_service_links = Some(false);
    value(&tier::job(&format!("{REGISTRY}-database"), pod, &database.pod))
}
