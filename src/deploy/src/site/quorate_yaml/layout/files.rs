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
