//! A configuration for the unit tests of the router's crates.

use serde_json::{Value, json};

/// Only the required keys.
pub fn minimal_router_config() -> Value {
    json!({
        "router": "r1",
        "cluster": "lab",
        "supervisors": {"s1": "127.0.0.1:7001"},
        "tls": {"ca": "ca.crt", "cert": "r1.crt", "key": "r1.key"},
        "state_file": "r1.routes",
    })
}
