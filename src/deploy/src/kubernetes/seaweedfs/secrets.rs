//! The files that are derived from a cluster's passwords, and the volume in which filers find them.

use k8s_openapi::api::core::v1::Volume;
use quorate_seaweedfs::store::{self, SCHEMA, schema_of};

use super::{accounts, tls};
use crate::credentials::S3_ADMIN;
use crate::kubernetes::builders::{PRIVATE, item, projected_volume, secret_source, secret_volume};
use crate::kubernetes::files::Files;
use crate::kubernetes::tier::files_name;
use crate::secrets::{SecretSet, s3};
use crate::site::quorate_yaml::layout::backup::S3_CREDENTIALS;
use crate::site::quorate_yaml::layout::files::ID_SUFFIX;
use crate::site::quorate_yaml::layout::routers::TUNNEL;
use crate::site::quorate_yaml::layout::seaweedfs::{KEY, PASSWORD};
use crate::site::quorate_yaml::{Seaweedfs, Values};

/// Where filers mount [`volume`].
pub(super) const DIR: &str = "/etc/seaweedfs";
/// The filers' store settings.
pub(crate) const STORE: &str = "filer.toml";
/// The SQL that creates the store's database.
pub(crate) const DATABASE: &str = "database.sql";
/// The gateways' accounts.
pub(crate) const IDENTITIES: &str = "s3.json";

/// The name of the store's database and of its account.
pub(crate) fn schema(config: &Seaweedfs) -> String {
    if config.has_default_name() {
        SCHEMA.to_owned()
    } else {
        schema_of(&config.name)
    }
}

/// Adds the derived files to `files`.
pub(crate) fn render(
    values: &Values,
    config: &Seaweedfs,
    secrets: &SecretSet,
    files: &mut Files,
) -> anyhow::Result<()> {
    let (key_file, schema) = (config.secret_file(KEY), schema(config));
    let (password, key) = (
        secrets.state(&config.secret_file(PASSWORD))?.current().value(),
        secrets.state(&key_file)?,
    );
    files.put(key_file + ID_SUFFIX, s3::access_key(S3_ADMIN, key.current()));
    let mut others = Vec::new();
    for account in accounts::of(values, config) {
        let (name, state) = (account.name, secrets.state(&account.key_file)?);
        files.put(account.key_file + ID_SUFFIX, s3::access_key(name, state.current()));
        let actions = serde_json::json!(account.actions);
        others.push(s3::Identity { name, state, actions });
    }
    let mut put = |name, text| files.put(config.secret_file(name), text);
    put(STORE, store::settings(&schema, "127.0.0.1", TUNNEL, password));
    put(DATABASE, store::database(&schema, password));
    put(IDENTITIES, s3::identities(secrets, &config.name, key, others)?);
    put(tls::SECURITY, tls::security(config));
    if values.backup.is_some() {
        put(S3_CREDENTIALS, s3::admin_credentials(key));
    }
    Ok(())
}

/// The volume `secrets`.
pub(super) fn volume(config: &Seaweedfs) -> Volume {
    let own = files_name(&config.name);
    let Some(external) = &config.store_secret else {
        return secret_volume("secrets", &own, PRIVATE, None);
    };
    // With `items`, a Secret that lacks the key stops the pod; a filer would fall back to a store of its own.
    let sources = vec![secret_source(&own, []), secret_source(external, [item(STORE, STORE)])];
    projected_volume("secrets", PRIVATE, sources)
}
