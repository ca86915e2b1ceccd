//! Which files of the folder go into which ConfigMap and Secret.

use quorate_api::pki::{ROUTERS_CERT, ROUTERS_KEY};

use super::chart::Generated;
use super::routers::component;
use super::routers::container::{CONFIG_FILE, credentials};
use super::seaweedfs::secrets::{DATABASE, IDENTITIES, STORE};
use super::seaweedfs::{accounts, tls};
use super::secrets::job::VALUES_CONFIG_MAP;
use super::tier::files_name;
use super::{backup, platform, redis, routers};
use crate::site::quorate_yaml::layout::files::{
    ADMIN_TOKEN, ADMIN_TOKENS, CA, ID_SUFFIX, PASSWORDS, RENEWAL_KEY, ROTATIONS,
};
use crate::site::quorate_yaml::layout::{self, mariadb, seaweedfs, supervisors};
use crate::site::quorate_yaml::{Backup, FILE, LOCK_FILE, Seaweedfs, SecretStorage, Values};

/// The ConfigMaps.
pub(crate) fn configs(values: &Values) -> Vec<Generated> {
    let of = |names: Vec<String>| names.into_iter().map(|name| format!("config/{name}.yaml"));
    let mut configs = vec![Generated::new(supervisors::FILES, of(supervisors::names().collect()))];
    if values.secrets == SecretStorage::Cluster {
        configs.push(Generated::new(VALUES_CONFIG_MAP, [FILE, LOCK_FILE].map(str::to_owned)));
    }
    for servers in values.redis.iter() {
        configs.push(Generated::new(
            files_name(&servers.name),
            [format!("redis.conf=config/{}.conf", servers.name)],
        ));
    }
    for (cluster, database) in &values.clusters {
        configs.push(Generated::new(
            files_name(cluster),
            of(mariadb::names(cluster, database))
                .chain(mariadb::option_file(cluster, database).map(|file| format!("config/{file}"))),
        ));
    }
    if values.backup.is_some() {
        configs.push(Generated::new(Backup::FILES, backup::files::config_entries(values)));
    }
    configs
}

/// The Secrets.
pub(crate) fn secrets(values: &Values) -> Vec<Generated> {
    let mut files = certificates(values, supervisors::names());
    files.extend([ROUTERS_CERT, ROUTERS_KEY].map(|name| format!("secrets/pki/{name}")));
    files.extend(values.renew_certificates.then(|| format!("secrets/{RENEWAL_KEY}")));
    files.extend([ADMIN_TOKEN, ADMIN_TOKENS].map(|name| format!("secrets/{name}")));
    files.extend(values.redis.iter().map(redis::password_entry));
    files.push(ROTATIONS.to_owned());
    let mut secrets = vec![Generated::new(supervisors::FILES, files)];
    for servers in values.redis.iter() {
        let mut files = certificates(values, layout::redis::names(servers));
        files.extend(
            [layout::redis::PASSWORD, layout::redis::ROUTER_PASSWORD, redis::LOGIN]
                .map(|name| servers.secret_file(name)),
        );
        secrets.push(Generated::new(files_name(&servers.name), files));
    }
    secrets.extend(values.seaweedfs.iter().flat_map(|store| of_seaweedfs(values, store)));
    for group in values.router_groups() {
        if let Some(database) = values.clusters.get(group) {
            let mut files = certificates(values, mariadb::names(group, database));
            files.extend(PASSWORDS.map(|account| format!("secrets/{group}/{account}")));
            files.push(super::mariadb::rotated_file(group));
            secrets.push(Generated::new(files_name(group), files));
        }
        // The filers' sidecars use this Secret, and `quorate secrets share` copies it to other namespaces.
        let files = component::secret_files(values, group);
        secrets.push(Generated::new(routers::secret(group, true), files));
        if values.routers > 0 {
            let mut files = vec![format!("{CONFIG_FILE}=config/{group}-router.yaml")];
            files.extend(credentials(values, group));
            secrets.push(Generated::new(routers::secret(group, false), files));
        }
    }
    if let Some(settings) = &values.backup {
        let mut files = certificates(values, [Backup::NAME.to_owned()]);
        files.extend(backup::files::secret_entries(values, settings));
        secrets.push(Generated::new(Backup::FILES, files));
    }
    secrets.extend(platform::secrets(values));
    secrets.extend(super::accounts::secrets(values));
    secrets
}

/// The CA bundle, and the certificates and keys of `subjects` unless cert-manager issues them.
fn certificates(values: &Values, subjects: impl IntoIterator<Item = String>) -> Vec<String> {
    let subjects = subjects.into_iter().filter(|_| values.cert_manager.is_none());
    let pairs = subjects.flat_map(|name| ["crt", "key"].map(|end| format!("secrets/pki/{name}.{end}")));
    pairs.chain([format!("secrets/{CA}")]).collect()
}

fn of_seaweedfs(values: &Values, store: &Seaweedfs) -> [Generated; 2] {
    let mut filers = vec![IDENTITIES, seaweedfs::KEY];
    if store.store_secret.is_none() {
        filers.extend([STORE, DATABASE, seaweedfs::PASSWORD]);
    }
    let keys = accounts::of(values, store).into_iter().map(|it| it.key_file);
    let keys = keys.chain([store.secret_file(seaweedfs::KEY) + ID_SUFFIX]);
    let mut servers = certificates(values, [tls::certificate(store)]);
    servers.extend(store.tls.then(|| store.secret_file(tls::SECURITY)));
    [
        Generated::new(
            files_name(&store.name),
            filers.iter().map(|name| store.secret_file(name)).chain(keys),
        ),
        Generated::new(tls::secret(store), servers),
    ]
}
