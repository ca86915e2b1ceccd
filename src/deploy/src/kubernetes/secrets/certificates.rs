//! The certificates that a tier needs, and the cert-manager objects that request them.

use quorate_api::tls::{Role, cluster_name};
use serde_json::{Value, json};

use crate::credentials::CertificateSubject;
use crate::kubernetes::builders::labels;
use crate::kubernetes::seaweedfs::tls;
use crate::kubernetes::tier::issued_secret;
use crate::site::quorate_yaml::layout::pods::pod_host;
use crate::site::quorate_yaml::layout::{mariadb, redis, supervisors};
use crate::site::quorate_yaml::{Backup, Values};

/// Every process that needs a certificate. A MariaDB agent's is valid for its own cluster, the others for all router
/// groups.
pub(crate) fn subjects(values: &Values) -> Vec<CertificateSubject> {
    let holder = |role, name| CertificateSubject {
        role,
        name,
        hosts: Vec::new(),
        clusters: values.router_groups().map(str::to_owned).collect(),
    };
    let mut all = Vec::new();
    all.extend(supervisors::names().map(|name| CertificateSubject {
        hosts: vec![
            pod_host(values, &name, supervisors::PEERS),
            format!("{}.{}.svc", supervisors::API_SERVICE, values.namespace),
        ],
        ..holder(Role::Supervisor, name)
    }));
    let servers = values.redis.iter().flat_map(redis::names);
    all.extend(servers.map(|name| holder(Role::Redis, name)));
    all.extend(values.seaweedfs.iter().map(|store| CertificateSubject {
        hosts: vec![tls::volume_hosts(values, store)],
        ..holder(Role::Seaweedfs, tls::certificate(store))
    }));
    all.extend(
        values
            .backup
            .iter()
            .map(|_| holder(Role::Backup, Backup::NAME.to_owned())),
    );
    for (cluster, database) in &values.clusters {
        all.extend(
            mariadb::names(cluster, database)
                .into_iter()
                .map(|name| CertificateSubject {
                    clusters: vec![cluster.clone()],
                    ..holder(Role::Agent, name)
                }),
        );
    }
    all
}

/// One cert-manager `Certificate` per process; empty without cert-manager.
pub(crate) fn requests(values: &Values) -> Vec<Value> {
    let issuer = values.cert_manager.as_ref().and_then(|it| it.issuer.split_once('/'));
    let Some((kind, name)) = issuer else { return Vec::new() };
    let request = |holder: &CertificateSubject| {
        let subject = holder.role.dns_name(&holder.name);
        let mut names = vec![
            subject.clone(),
            holder.role.dns_suffix().to_owned(),
            "localhost".to_owned(),
        ];
        names.extend(holder.clusters.iter().map(|cluster| cluster_name(cluster)));
        names.extend(holder.hosts.iter().cloned());
        json!({
            "apiVersion": "cert-manager.io/v1", "kind": "Certificate",
            "metadata": {"name": holder.name, "labels": labels("quorate")},
            "spec": {
                "secretName": issued_secret(&holder.name), "issuerRef": {"kind": kind, "name": name},
                "commonName": subject, "dnsNames": names, "ipAddresses": ["127.0.0.1"],
                "usages": ["digital signature", "server auth", "client auth"],
                "privateKey": {"algorithm": "ECDSA", "encoding": "PKCS8", "rotationPolicy": "Always"},
                // Ninety days, renewed after half: `doctor` warns after two thirds.
                "duration": "2160h0m0s", "renewBefore": "1080h0m0s",
            },
        })
    };
    subjects(values).iter().map(request).collect()
}
