//! Connects the inference route's pods to the supervisors, which they need only for their reports.

use std::net::{Ipv4Addr, SocketAddr};

use quorate_router::{InferenceServer, InferenceSide};
use serde_json::json;

use crate::kubernetes::routers;
use crate::kubernetes::workloads::Workload;
use crate::kubernetes::{route, triton};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::files::CA;
use crate::site::quorate_yaml::platform::Platform;
use crate::site::quorate_yaml::resolve;
use crate::site::roles;

pub(super) fn workload(values: &Values, platform: &Platform, group: &str) -> anyhow::Result<Workload> {
    let [http, grpc, metrics] = triton::PORTS.map(|(_, port)| SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)));
    // The final dot saves the lookups of the search domains.
    let host = format!("{}.{}.svc.{}.", route::PODS, platform.namespace, values.cluster_domain);
    let servers = vec![InferenceServer {
        host,
        ..InferenceServer::default()
    }];
    let usual = roles::router(&resolve::site(values), &resolve::router(values, group, false))?;
    let config = json!({
        "cluster": usual.cluster, "supervisors": usual.supervisors, "tls": usual.tls, "enrolment": usual.enrolment,
        "state_file": usual.state_file, "listen": {"admin": usual.listen.admin}, "limits": {"drain_ms": route::DRAIN_S * 1000},
        "mariadb": false, "inference": InferenceSide { servers, http, grpc, metrics: Some(metrics), ..InferenceSide::default() },
    });
    let identity = route::Identity {
        secret: &routers::secret(group, true),
        ca: &format!("{}/{CA}", routers::CONFIG_DIR),
        token: routers::TOKEN,
        audience: routers::AUDIENCE,
        state_dir: routers::RUN,
        admin_port: routers::ADMIN,
    };
    Ok(route::workload(&platform.namespace, &values.image, &config, &identity))
}
