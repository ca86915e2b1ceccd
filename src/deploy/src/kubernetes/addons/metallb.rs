//! A layer 2 address pool for MetalLB.

use serde_json::{Value, json};

use crate::kubernetes::builders::App;
use crate::site::quorate_yaml::platform::MetalLb;

const POOL: &str = "quorate";

pub(super) fn objects(settings: &MetalLb) -> [Value; 2] {
    let metadata = App::new(&settings.namespace, POOL).metadata();
    [
        (
            "IPAddressPool",
            json!({"addresses": settings.addresses, "avoidBuggyIPs": true}),
        ),
        ("L2Advertisement", json!({"ipAddressPools": [POOL]})),
    ]
    .map(|(kind, spec)| json!({"apiVersion": "metallb.io/v1beta1", "kind": kind, "metadata": metadata, "spec": spec}))
}
