//! Which files of the folder go into which ConfigMap and Secret.

use quorate_api::pki::{ROUTERS_CERT, ROUTERS_KEY};

use super::answers::{Answers, Backup, Custody, FILE, Seaweedfs};
use super::chart::Generated;
use super::files::{ADMIN_TOKEN, ADMIN_TOKENS, CA, PASSWORDS, RENEWAL_KEY};
use super::{backup, custodian, databases, redis, routers, seaweedfs, sidecar, supervisors};

/// The ConfigMaps.
pub(super) fn configs(answers: &Answers) -> Vec<Generated> {
    let of = |names: Vec<String>| names.into_iter().map(|name| format!("config/{name}.yaml"));
    let mut configs = vec![Generated::new(
        "quorate-supervisors",
        of(supervisors::names().collect()),
    )];
    if answers.secrets == Custody::Cluster {
        configs.push(Generated::new(custodian::ANSWERS, [FILE.to_owned()]));
    }
    for servers in answers.redis.iter() {
        configs.push(Generated::new(
            redis::secret(servers),
            [format!("redis.conf=config/{}.conf", servers.name)],
        ));
    }
    for (cluster, database) in &answers.clusters {
        configs.push(Generated::new(
            format!("quorate-{cluster}"),
            of(databases::names(cluster, database))
                .chain(databases::option_file(cluster, database).map(|file| format!("config/{file}"))),
        ));
    }
    if answers.backup.is_some() {
        configs.push(Generated::new(Backup::FILES, backup::files::config_entries(answers)));
    }
    configs
}

/// The Secrets.
pub(super) fn secrets(answers: &Answers) -> Vec<Generated> {
    let mut files = certificates(answers, supervisors::names());
    files.extend([ROUTERS_CERT, ROUTERS_KEY].map(|name| format!("secrets/pki/{name}")));
    files.extend(answers.renew_certificates.then(|| format!("secrets/{RENEWAL_KEY}")));
    files.extend([ADMIN_TOKEN, ADMIN_TOKENS].map(|name| format!("secrets/{name}")));
    files.extend(answers.redis.iter().map(redis::password_entry));
    let mut secrets = vec![Generated::new("quorate-supervisors", files)];
    for servers in answers.redis.iter() {
        let mut files = certificates(answers, redis::names(servers));
        files.extend([redis::PASSWORD, redis::LOGIN].map(|name| servers.secret_file(name)));
        secrets.push(Generated::new(redis::secret(servers), files));
    }
    secrets.extend(answers.seaweedfs.iter().flat_map(|store| of_seaweedfs(answers, store)));
    for group in answers.router_groups() {
        if let Some(database) = answers.clusters.get(group) {
            let mut files = certificates(answers, databases::names(group, database));
            files.extend(PASSWORDS.map(|account| format!("secrets/{group}/{account}")));
            secrets.push(Generated::new(format!("quorate-{group}"), files));
        }
        // The filers' sidecars use this Secret, and `quorate secrets share` copies it to other namespaces.
        let files = sidecar::files(answers, group).into_iter();
        let files = files.map(|name| sidecar::folder(group).join(name).display().to_string());
        secrets.push(Generated::new(routers::secret(group, true), files));
        if answers.routers > 0 {
            let mut files = vec![format!("router.yaml=config/{group}-router.yaml")];
            files.extend(sidecar::credentials(answers, group));
            secrets.push(Generated::new(routers::secret(group, false), files));
        }
    }
    if let Some(settings) = &answers.backup {
        let mut files = certificates(answers, [Backup::NAME.to_owned()]);
        files.extend(backup::files::secret_entries(answers, settings));
        secrets.push(Generated::new(Backup::FILES, files));
    }
    secrets.extend(super::platform::secrets::generated(answers));
    secrets
}

/// The CA bundle, and the certificates and keys of `holders` unless cert-manager issues them.
fn certificates(answers: &Answers, holders: impl IntoIterator<Item = String>) -> Vec<String> {
    let holders = holders.into_iter().filter(|_| answers.cert_manager.is_none());
    let pairs = holders.flat_map(|name| ["crt", "key"].map(|end| format!("secrets/pki/{name}.{end}")));
    pairs.chain([format!("secrets/{CA}")]).collect()
}

fn of_seaweedfs(answers: &Answers, store: &Seaweedfs) -> [Generated; 2] {
    let mut filers = vec![seaweedfs::IDENTITIES, seaweedfs::KEY];
    if store.store_secret.is_none() {
        filers.extend([seaweedfs::STORE, seaweedfs::DATABASE, seaweedfs::PASSWORD]);
    }
    let keys = super::platform::accounts::of(answers, store)
        .into_iter()
        .map(|it| it.key_file);
    let mut servers = certificates(answers, [seaweedfs::certificate(store)]);
    servers.extend(store.tls.then(|| store.secret_file(seaweedfs::SECURITY)));
    [
        Generated::new(
            seaweedfs::secret(store),
            filers.iter().map(|name| store.secret_file(name)).chain(keys),
        ),
        Generated::new(seaweedfs::tls_secret(store), servers),
    ]
}
