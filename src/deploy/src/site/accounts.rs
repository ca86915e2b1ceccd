//! The `accounts` of a site file: what each application may use, and where it finds that.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// MariaDB's limits are higher, but a Secret's name and an S3 access key contain the name too.
const NAME_MAX: usize = 32;
/// Users that the engines or the tier have. So do all that begin with one of [`RESERVED_PREFIXES`].
const RESERVED_USERS: [&str; 8] = [
    "admin",
    "anonymous",
    "app",
    "default",
    "model-registry",
    "public",
    "root",
    "triton",
];
const RESERVED_DATABASES: [&str; 5] = [
    "information_schema",
    "model_registry",
    "mysql",
    "performance_schema",
    "sys",
];
const RESERVED_PREFIXES: [&str; 2] = ["quorate", "seaweedfs"];
/// The keys that the supervisors write.
const OWN_KEYS: &str = "quorate:";

/// The accounts of a site file, by name.
pub type Declarations = BTreeMap<String, Declaration>;

/// What one application may use.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Declaration {
    /// The MariaDB databases in which it may do anything. Missing ones are created. The first is in `DATABASE_URL`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) databases: Vec<String>,
    /// The start of its Redis keys and channels, such as `"{shop}:"`. With a hash tag, they can share transactions and scripts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis_prefix: Option<String>,
    /// The buckets that it may read and write. Missing ones are created.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) buckets: Vec<String>,
    /// The buckets that it may only read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) read_buckets: Vec<String>,
    /// Kubernetes: the existing namespace that gets its Secret; the tier's unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) namespace: Option<String>,
    /// Kubernetes: whether its URLs lead to a sidecar instead of the Services. Unless set: only if there are no Services.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sidecar: Option<bool>,
    /// Kubernetes: its cluster of each engine that has several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) clusters: Vec<String>,
}

/// A declared account, with the cluster of each engine that it uses.
#[derive(Debug, Clone)]
pub(crate) struct Account {
    pub(crate) name: String,
    pub(crate) rights: Declaration,
    pub(crate) mariadb: Option<Endpoint>,
    pub(crate) redis: Option<Endpoint>,
    pub(crate) s3: Option<Endpoint>,
}

/// A cluster, and the `host:port` at which a client reaches it.
#[derive(Debug, Clone)]
pub(crate) struct Endpoint {
    pub(crate) cluster: String,
    pub(crate) address: String,
}

/// A mistake in the declarations: what is wrong, and the remedy.
pub(crate) type Mistake = (String, &'static str);

impl Account {
    /// Keeps those of the endpoints, for MariaDB, Redis and S3, that the declaration needs.
    pub(crate) fn new(name: &str, rights: &Declaration, [mariadb, redis, s3]: [Option<Endpoint>; 3]) -> Self {
        let [uses_mariadb, uses_redis, uses_s3] = rights.engines();
        Self {
            name: name.to_owned(),
            rights: rights.clone(),
            mariadb: mariadb.filter(|_| uses_mariadb),
            redis: redis.filter(|_| uses_redis),
            s3: s3.filter(|_| uses_s3),
        }
    }

    /// The path of its secret, below `secrets`.
    pub(crate) fn secret_name(&self) -> String {
        format!("accounts/{}", self.name)
    }
}

/// Whether an account's endpoint is in this cluster.
pub(crate) fn is_at(endpoint: Option<&Endpoint>, cluster: &str) -> bool {
    endpoint.is_some_and(|it| it.cluster == cluster)
}

impl Declaration {
    /// Whether it needs MariaDB, Redis and S3.
    pub(crate) fn engines(&self) -> [bool; 3] {
        [
            !self.databases.is_empty(),
            self.redis_prefix.is_some(),
            !self.buckets.is_empty() || !self.read_buckets.is_empty(),
        ]
    }

    fn check(&self, path: &str, has_engines: [bool; 3]) -> Result<(), Mistake> {
        if self.engines() == [false; 3] {
            return Err((
                format!("{path} may use nothing"),
                "set `databases`, `redis_prefix`, `buckets` or `read_buckets`",
            ));
        }
        for ((is_needed, is_present), engine) in
            self.engines()
                .into_iter()
                .zip(has_engines)
                .zip(["MariaDB", "Redis", "SeaweedFS"])
        {
            if is_needed && !is_present {
                return Err((
                    format!("{path} needs {engine}, which the site does not have"),
                    "add that engine, or remove the key",
                ));
            }
        }
        for database in &self.databases {
            if !consists_of(database, 1..=64, |it| it.is_ascii_alphanumeric() || b"_-".contains(&it)) {
                return Err((
                    format!("{path}.databases has {database:?}"),
                    "use up to 64 letters, digits, `_` and `-`",
                ));
            }
            if is_reserved(&database.to_ascii_lowercase(), &RESERVED_DATABASES) {
                return Err((
                    format!("{path}.databases has `{database}`, a name that the tier reserves"),
                    "choose another name",
                ));
            }
        }
        let mut seen = BTreeSet::new();
        for bucket in self.buckets.iter().chain(&self.read_buckets) {
            let is_plain = consists_of(bucket, 3..=63, |it| is_lower_alphanumeric(it) || b".-".contains(&it));
            if !is_plain || bucket.contains("..") || bucket.trim_matches(['.', '-']) != bucket {
                let remedy = "use 3 to 63 of a-z, 0-9, dots and hyphens, with a letter or digit at both ends";
                return Err((format!("{path} has the bucket {bucket:?}"), remedy));
            }
            if !seen.insert(bucket) {
                return Err((
                    format!("{path} lists the bucket `{bucket}` twice"),
                    "list it once; `buckets` includes reading",
                ));
            }
        }
        let is_usable = |prefix: &&String| {
            consists_of(prefix, 1..=128, |it| {
                it.is_ascii_alphanumeric() || b"{}:._/-".contains(&it)
            }) && !overlap(prefix, OWN_KEYS)
        };
        self.redis_prefix.iter().find(|it| !is_usable(it)).map_or(Ok(()), |prefix| {
            let remedy = "use letters, digits and any of `{}:._/-`, in quotes, such as \"{shop}:\". The keys `quorate:*` are the tier's";
            Err((format!("{path}.redis_prefix is {prefix:?}"), remedy))
        })
    }
}

/// Checks the declarations of a site that has MariaDB, Redis and SeaweedFS as given.
pub(crate) fn check(declarations: &Declarations, has_engines: [bool; 3]) -> Result<(), Mistake> {
    for (name, declaration) in declarations {
        let is_plain = consists_of(name, 1..=NAME_MAX, |it| is_lower_alphanumeric(it) || it == b'-');
        if !is_plain || !name.starts_with(|it: char| it.is_ascii_lowercase()) || name.ends_with('-') {
            return Err((
                format!("accounts has the name {name:?}"),
                "use up to 32 of a-z, 0-9 and inner hyphens, with a letter first",
            ));
        }
        if is_reserved(name, &RESERVED_USERS) {
            return Err((
                format!("accounts.{name} has a name that the tier reserves"),
                "choose another name",
            ));
        }
        declaration.check(&format!("accounts.{name}"), has_engines)?;
    }
    let prefixes = Vec::from_iter(
        declarations
            .iter()
            .filter_map(|(name, it)| Some((name, it.redis_prefix.as_ref()?))),
    );
    for (name, prefix) in &prefixes {
        // Equal prefixes, like equal databases, are shared on purpose.
        if let Some((other, _)) = prefixes
            .iter()
            .find(|(_, it)| it != prefix && it.starts_with(prefix.as_str()))
        {
            let what = format!("accounts.{name}.redis_prefix includes the keys of `{other}`");
            return Err((what, "end each prefix with a colon, and let none begin with another"));
        }
    }
    Ok(())
}

fn is_reserved(name: &str, names: &[&str]) -> bool {
    names.contains(&name) || RESERVED_PREFIXES.iter().any(|it| name.starts_with(it))
}

fn overlap(one: &str, other: &str) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

const fn is_lower_alphanumeric(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

fn consists_of(text: &str, length: std::ops::RangeInclusive<usize>, is_allowed: impl Fn(u8) -> bool) -> bool {
    length.contains(&text.len()) && text.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mistake(yaml: &str) -> Option<String> {
        check(&serde_saphyr::from_str(yaml).unwrap(), [true; 3])
            .err()
            .map(|it| it.0)
    }

    #[test]
    fn an_account_cannot_be_given_the_tiers_own_users_or_data_or_a_pattern() {
        let good = r#"{mlflow: {databases: [mlflow], buckets: [mlflow]}, shop: {redis_prefix: "{shop}:", read_buckets: [models]}}"#;
        assert_eq!(mistake(good), None);
        for (yaml, expected) in [
            ("{app: {databases: [a]}}", "reserves"),
            ("{quorate-router: {redis_prefix: a}}", "reserves"),
            ("{a_b: {databases: [a]}}", "the name"),
            ("{a: {}}", "may use nothing"),
            ("{a: {databases: [MySQL]}}", "reserves"),
            ("{a: {databases: [seaweedfs_b]}}", "reserves"),
            ("{a: {databases: ['%']}}", "databases has"),
            ("{a: {buckets: ['abc*']}}", "the bucket"),
            ("{a: {buckets: [abc], read_buckets: [abc]}}", "twice"),
            ("{a: {redis_prefix: ''}}", "redis_prefix is"),
            ("{a: {redis_prefix: 'a +@all'}}", "redis_prefix is"),
            ("{a: {redis_prefix: q}}", "redis_prefix is"),
            (
                "{a: {redis_prefix: shop}, b: {redis_prefix: 'shop2:'}}",
                "includes the keys of `b`",
            ),
        ] {
            assert!(mistake(yaml).unwrap_or_default().contains(expected), "{yaml}");
        }
    }
}
