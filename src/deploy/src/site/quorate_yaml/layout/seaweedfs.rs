//! The pods of a SeaweedFS cluster.

use super::pods::pod_host;
use crate::site::quorate_yaml::{Seaweedfs, Values};

/// File with the password of the filers' database account.
pub(crate) const PASSWORD: &str = "seaweedfs";
/// File with the secret key of S3's account `app`.
pub(crate) const KEY: &str = "s3";
pub(crate) const MASTERS: u16 = 3;
pub(crate) const FILERS: u16 = 2;
/// The gateways' port. The router sidecar in the filers' pods uses 8333.
pub(crate) const S3: u16 = 8334;
pub(crate) const MASTER_PORT: u16 = 9333;
pub(crate) const FILER_PORT: u16 = 8888;

/// The name of the StatefulSet and the Service of the servers that run `weed SUBCOMMAND`.
pub(crate) fn set(config: &Seaweedfs, subcommand: &str) -> String {
    format!("{}-{subcommand}", config.name)
}

fn addresses(values: &Values, set: &str, count: u16, port: u16) -> Vec<String> {
    (0..count)
        .map(|nth| format!("{}:{port}", pod_host(values, &format!("{set}-{nth}"), set)))
        .collect()
}

/// `host:port` of the masters.
pub(crate) fn masters(values: &Values, config: &Seaweedfs) -> Vec<String> {
    addresses(values, &set(config, "master"), MASTERS, MASTER_PORT)
}

/// `host:port` of one port of the filers' pods, which also run the S3 gateways.
pub(crate) fn filers(values: &Values, config: &Seaweedfs, port: u16) -> Vec<String> {
    addresses(values, &set(config, "filer"), FILERS, port)
}
