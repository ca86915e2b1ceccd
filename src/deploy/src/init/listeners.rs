//! The addresses at which the other components of a host reach its router.

use std::net::{Ipv4Addr, SocketAddr};

use serde_json::Value;

use super::settings::Settings;

pub(super) fn tunnel(settings: &Settings) -> SocketAddr {
    local_listener(settings, "listen", "tunnel", 3308)
}

pub(super) fn redis_listener(settings: &Settings) -> SocketAddr {
    local_listener(settings, "redis", "listen", 6379)
}

pub(super) fn s3_listener(settings: &Settings) -> SocketAddr {
    local_listener(settings, "s3", "listen", 8333)
}

/// Where other components of the host reach a listener.
fn local_listener(settings: &Settings, section: &str, key: &str, standard: u16) -> SocketAddr {
    match settings.router.get(section).and_then(|section| address(&section[key])) {
        Some(any) if any.ip().is_unspecified() => (Ipv4Addr::LOCALHOST, any.port()).into(),
        Some(address) => address,
        None => settings.loopback(standard),
    }
}

pub(super) fn address(value: &Value) -> Option<SocketAddr> {
    value.as_str()?.parse().ok()
}
