//! Converts between the HTTP and gRPC addresses of a server.

use std::time::Duration;

use quorate_model::seaweedfs::Topology;

use crate::Error;

/// The timeout of calls that normally take milliseconds.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The gRPC port is the HTTP port plus this, unless the address names it.
const GRPC_PORT_OFFSET: u16 = 10_000;

/// The gRPC `host:port` of `host:port` or `host:port.grpcport`.
///
/// # Errors
/// The address has neither form.
pub fn grpc_address(address: &str) -> Result<String, Error> {
    let wrong = || Error::Address(address.to_owned());
    let (host, ports) = address.rsplit_once(':').ok_or_else(wrong)?;
    let port = match ports.split_once('.') {
        Some((_, grpc)) => grpc.parse().map_err(|_| wrong())?,
        None => ports
            .parse::<u16>()
            .ok()
            .and_then(|port| port.checked_add(GRPC_PORT_OFFSET))
            .ok_or_else(wrong)?,
    };
    Ok(format!("{host}:{port}"))
}

pub(crate) fn with_grpc(topology: &Topology, address: &str) -> String {
    match topology.servers.get(address) {
        Some(server) if server.grpc > 0 => format!("{address}.{}", server.grpc),
        _ => address.to_owned(),
    }
}

/// The HTTP `host:port` of `host:port` or `host:port.grpcport`.
#[must_use]
pub fn http_address(address: &str) -> &str {
    let ports = address.rfind(':').unwrap_or_default();
    let grpc = address.rfind('.').filter(|dot| *dot > ports);
    grpc.and_then(|dot| address.get(..dot)).unwrap_or(address)
}

/// The port of `host:port`.
pub(crate) fn port(address: &str) -> Option<u16> {
    address.rsplit_once(':')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_name_their_port_for_calls_or_imply_it() {
        assert_eq!(grpc_address("a:9333").unwrap(), "a:19333");
        assert_eq!(grpc_address("a:9333.9334").unwrap(), "a:9334");
        assert_eq!(["a.b:1.2", "a.b:1"].map(http_address), ["a.b:1"; 2]);
        assert!(grpc_address("a").is_err() && grpc_address("a:60000").is_err());
    }
}
