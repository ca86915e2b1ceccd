//! The Job that creates the model registry's database and account. It runs in the tier's namespace, which has the admin password.

use quorate_sql::quote::literal;
use serde_json::{Value, json};

use crate::kubernetes::objects;
use crate::kubernetes::objects::{MYSQL, container_security, pod_security};
use crate::kubernetes::placement::on_nodes_of;
use crate::kubernetes::registry::{DATABASE, NAME};
use crate::site::quorate_yaml::Values;

/// The Secret with its script.
pub(super) const SECRET: &str = "quorate-model-registry";
/// The script's file.
pub(super) const SCRIPT: &str = "database.sql";

/// The idempotent SQL script. A restored database may already have the account, with another password.
pub(super) fn script(password: &str) -> String {
    let account = format!("'{DATABASE}'@'%'");
    let password = literal(password);
    format!(
        "SET sql_mode = '';\n\
         CREATE DATABASE IF NOT EXISTS {DATABASE};\n\
         CREATE USER IF NOT EXISTS {account} IDENTIFIED BY {password};\n\
         ALTER USER {account} IDENTIFIED BY {password};\n\
         GRANT ALL ON {DATABASE}.* TO {account};\n"
    )
}

pub(super) fn job(values: &Values, cluster: &str) -> Value {
    // After an error the client echoes the statement, and with it the password.
    let tls = if values.self_signed_tls { "" } else { " --skip-ssl" };
    let client =
        format!("mariadb --no-defaults{tls} --connect-timeout=5 -h {cluster}-rw -u admin < /etc/quorate/{SCRIPT}");
    let run = format!("until output=$({client} 2>&1); do echo \"$output\" | grep -v IDENTIFIED; sleep 2; done");
    let database = values.clusters.get(cluster).cloned().unwrap_or_default();
    let pod = json!({
        "restartPolicy": "OnFailure",
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "securityContext": pod_security(MYSQL),
        "containers": [{
            "name": "create", "image": database.image, "command": ["sh", "-c", run],
            "env": [{"name": "MYSQL_PWD", "valueFrom": {"secretKeyRef": {"name": format!("quorate-{cluster}"), "key": "admin"}}}],
            "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "128Mi"}},
            "securityContext": container_security(),
            "volumeMounts": [{"name": "secrets", "mountPath": "/etc/quorate", "readOnly": true}],
        }],
        "volumes": [{"name": "secrets", "secret": {"secretName": SECRET, "defaultMode": 0o440}}],
    });
    objects::job(&format!("{NAME}-database"), &on_nodes_of(pod, &database.pod))
}
