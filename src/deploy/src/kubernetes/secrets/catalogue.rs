//! The passwords, keys and tokens of a tier, and the workloads that read each only when they start.

use crate::kubernetes::registry::bootstrap::DATABASE;
use crate::kubernetes::seaweedfs::accounts;
use crate::kubernetes::seaweedfs::secrets::schema;
use crate::kubernetes::triton::deployment_name;
use crate::secrets::{Entry, Kind};
use crate::site::accounts::Account;
use crate::site::quorate_yaml::layout::backup::relative;
use crate::site::quorate_yaml::layout::files::{ADMIN_TOKEN, PASSWORDS};
use crate::site::quorate_yaml::layout::platform::{
    DATABASE_PASSWORD, OPERATOR_TOKEN, REGISTRY, SYNCER_TOKEN, TRITON, secret_path,
};
use crate::site::quorate_yaml::layout::{redis, seaweedfs};
use crate::site::quorate_yaml::platform::TritonPool;
use crate::site::quorate_yaml::{Redis, Seaweedfs, Values, implied};

/// A secret with the names of the workloads that must restart for it. Supervisors and routers reload theirs.
pub(crate) struct Held {
    pub(crate) entry: Entry,
    /// They check it.
    pub(crate) servers: Vec<String>,
    /// They log in with it.
    pub(crate) clients: Vec<String>,
}

const fn held(entry: Entry, servers: Vec<String>, clients: Vec<String>) -> Held {
    Held {
        entry,
        servers,
        clients,
    }
}

pub(crate) fn entries(values: &Values) -> Vec<Entry> {
    all(values).into_iter().map(|it| it.entry).collect()
}

pub(crate) fn all(values: &Values) -> Vec<Held> {
    let mut all = vec![held(Entry::new(ADMIN_TOKEN, Kind::AdminToken), vec![], vec![])];
    for cluster in values.clusters.keys() {
        all.extend(PASSWORDS.map(|file| {
            let clients = matches!(file, "agent" | "replication").then(|| cluster.clone());
            held(
                Entry::of_agent(cluster, file, cluster),
                vec![cluster.clone()],
                Vec::from_iter(clients),
            )
        }));
    }
    all.extend(values.redis.iter().flat_map(|cluster| of_redis(values, cluster)));
    all.extend(values.seaweedfs.iter().flat_map(|store| of_seaweedfs(values, store)));
    all.extend(of_registry(values));
    all.extend(values.declared_accounts().map(|account| of_account(values, account)));
    all
}

fn pools(values: &Values, is_affected: impl Fn(&TritonPool) -> bool) -> Vec<String> {
    let pools = values.platform.iter().flat_map(|it| &it.pools);
    pools
        .filter(|(_, pool)| is_affected(pool))
        .map(|(name, _)| deployment_name(name))
        .collect()
}

fn of_redis(values: &Values, cluster: &Redis) -> [Held; 2] {
    let entry = |file: &str, used_by_routers| Entry {
        used_by_routers,
        ..Entry::new(relative(&cluster.secret_file(file)), Kind::Redis)
    };
    let (servers, has_user) = (vec![cluster.name.clone()], cluster.has_router_user());
    let tritons = pools(values, |pool| {
        pool.uses_redis() && values.response_cache() == Some(cluster)
    });
    [
        held(
            entry(redis::PASSWORD, !has_user),
            servers.clone(),
            [servers.clone(), tritons].concat(),
        ),
        held(entry(redis::ROUTER_PASSWORD, has_user), servers, vec![]),
    ]
}

fn of_seaweedfs(values: &Values, store: &Seaweedfs) -> Vec<Held> {
    let (filers, database) = (vec![seaweedfs::set(store, "filer")], values.filer_database(store));
    let password = Entry::mariadb(
        relative(&store.secret_file(seaweedfs::PASSWORD)),
        database.unwrap_or_default(),
        &schema(store),
    );
    let mut all = vec![held(
        password,
        Vec::from_iter(database.map(str::to_owned)),
        filers.clone(),
    )];
    let (own, app) = (accounts::of(values, store), store.secret_file(seaweedfs::KEY));
    let has_models = values
        .platform
        .as_ref()
        .is_some_and(|it| implied::store(values, it) == Some(store));
    let workloads = [
        (REGISTRY, vec![REGISTRY.to_owned()]),
        (TRITON, pools(values, |pool| pool.repository.is_some())),
    ];
    for file in [&app].into_iter().chain(own.iter().map(|it| &it.key_file)) {
        let file_of = |name: &str| own.iter().find(|it| it.name == name).map_or(&app, |it| &it.key_file);
        let clients = workloads.iter().filter(|(name, _)| has_models && file_of(name) == file);
        let clients = clients.flat_map(|(_, names)| names.clone()).collect();
        all.push(held(Entry::new(relative(file), Kind::S3), filers.clone(), clients));
    }
    all
}

fn of_registry(values: &Values) -> Vec<Held> {
    let Some(platform) = values.platform.as_ref().filter(|it| it.has_registry()) else {
        return Vec::new();
    };
    let (registry, cluster) = (vec![REGISTRY.to_owned()], implied::router_group(values, platform));
    let token = |name| Entry::new(relative(&secret_path(name)), Kind::RegistryToken);
    let password = Entry::mariadb(relative(&secret_path(DATABASE_PASSWORD)), cluster, DATABASE);
    vec![
        held(token(OPERATOR_TOKEN), registry.clone(), registry.clone()),
        held(
            token(SYNCER_TOKEN),
            registry.clone(),
            pools(values, |pool| pool.repository.is_none()),
        ),
        held(password, vec![cluster.to_owned()], registry),
    ]
}

/// MariaDB and Redis learn an account's passwords from a Job. They restart to close the sessions of a revoked one.
fn of_account(values: &Values, account: Account) -> Held {
    let stores = values
        .seaweedfs
        .iter()
        .filter(|it| account.s3.as_ref().is_some_and(|s3| s3.cluster == it.name));
    let engines = [&account.mariadb, &account.redis]
        .into_iter()
        .flatten()
        .map(|it| it.cluster.clone());
    let servers = engines.chain(stores.map(|it| seaweedfs::set(it, "filer"))).collect();
    held(Entry::account(account), servers, vec![])
}
