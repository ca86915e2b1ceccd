//! Names of the files with secrets.

/// File with the certificates of the root CA and the routers' CA.
pub(crate) const CA: &str = "ca.crt";

/// File with the administrator's token, for `kubectl exec supervisor-0 -- quorate ...`.
pub(crate) const ADMIN_TOKEN: &str = "token";

/// File with the tokens' hashes.
pub(crate) const ADMIN_TOKENS: &str = "tokens.json";

/// File with the password of the routers' account.
pub(crate) const ROUTER: &str = "router";

/// Passwords of a cluster's accounts, one file each.
pub(crate) const PASSWORDS: [&str; 5] = ["agent", "replication", "admin", "app", ROUTER];
/// A copy of the root CA's key for supervisors that renew certificates. The original is excluded from the Helm chart.
pub(crate) const RENEWAL_KEY: &str = "renewal.key";

/// The path of the file with the unfinished rotations.
pub(crate) const ROTATIONS: &str = "secrets/rotations.json";
/// Appended to an S3 key's path, for the file with its access key id.
pub(crate) const ID_SUFFIX: &str = ".id";
/// Appended to a registry token's path, for the file with the second value that is accepted during a rotation.
pub(crate) const OTHER_SUFFIX: &str = ".other";
