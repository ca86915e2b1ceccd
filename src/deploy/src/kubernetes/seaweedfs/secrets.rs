//! The files that are derived from a cluster's passwords, and the volume in which filers find them.

use k8s_openapi::api::core::v1::Volume;
use quorate_seaweedfs::store::{self, SCHEMA, schema_of};

use super::{accounts, tls};
use crate::credentials::{s3_credentials, s3_identities, s3_identity};
use crate::kubernetes::builders::{PRIVATE, item, projected_volume, secret_source, secret_volume};
use crate::kubernetes::files::Files;
use crate::kubernetes::tier::files_name;
use crate::site::quorate_yaml::layout::backup::S3_CREDENTIALS;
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
pub(super) fn schema(config: &Seaweedfs) -> String {
    if config.has_default_name() {
        SCHEMA.to_owned()
    } else {
        schema_of(&config.name)
    }
}

/// Adds the derived files to `files`.
pub(crate) fn render(values: &Values, config: &Seaweedfs, originals: &Files, files: &mut Files) -> anyhow::Result<()> {
    let secret = |name| originals.text(&config.secret_file(name)).map(str::trim);
    let (schema, password, key) = (schema(config), secret(PASSWORD)?, secret(KEY)?);
    let mut others = Vec::new();
    for account in accounts::of(values, config) {
        let key = originals.text(&account.key_file)?.trim();
        others.push(s3_identity(account.name, key, &account.actions));
    }
    let mut put = |name, text| files.put(config.secret_file(name), text);
    put(STORE, store::settings(&schema, "127.0.0.1", TUNNEL, password));
    put(DATABASE, store::database(&schema, password));
    put(IDENTITIES, serde_json::to_string_pretty(&s3_identities(key, others))?);
    put(tls::SECURITY, tls::security(config));
    if values.backup.is_some() {
        put(S3_CREDENTIALS, s3_credentials(key));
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
