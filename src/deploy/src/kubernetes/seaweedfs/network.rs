//! The Service, disruption budget and network policy of one kind of server.

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use super::kind::{Kind, grpc};
use crate::kubernetes::builders::{App, append};
use crate::kubernetes::tier::{network_policy, open, tcp};
use crate::site::quorate_yaml::Seaweedfs;
use crate::site::quorate_yaml::layout::pods::METRICS;
use crate::site::quorate_yaml::layout::seaweedfs::S3;
use crate::site::quorate_yaml::layout::supervisors;

/// The gateways, the filers' HTTP port and the agents' metrics are open, because routers may run in any pod and Prometheus scrapes the
/// agents. The other ports admit only the servers and the supervisors.
pub(super) fn objects(config: &Seaweedfs, kind: Kind) -> [Value; 3] {
    let (name, mut ports) = (kind.set(config), kind.ports().to_vec());
    let (mut private, public) = if kind == Kind::Filer {
        ports.push(("s3", S3));
        let mut private = open(["grpc"]);
        // Supervisors ping a gateway on its gRPC port.
        append(&mut private.ports, [tcp(IntOrString::Int(grpc(S3).into()))]);
        (private, open(["http", "s3", "metrics"]))
    } else {
        (open(["http", "grpc"]), open(["metrics"]))
    };
    ports.push(("metrics", METRICS));
    let peer = |set: &str| NetworkPolicyPeer {
        pod_selector: Some(App::tier(set).selector()),
        ..NetworkPolicyPeer::default()
    };
    append(&mut private.from, Kind::ALL.map(|kind| peer(&kind.set(config))));
    append(&mut private.from, [peer(supervisors::SET)]);
    let app = App::tier(&name);
    [
        app.headless_service(&name, &ports),
        app.disruption_budget(),
        network_policy(app, vec![private, public]),
    ]
}
