//! The declared accounts on hosts: the unit that applies them, and each application's environment file.

use std::fs;
use std::path::Path;

use anyhow::Context as _;

use super::component::Component;
use super::secrets::S3;
use crate::accounts::{Plan, variables};
use crate::credentials::{create_private_dir, replace_private};
use crate::secrets::SecretSet;
use crate::site::hosts_yaml::Settings;
use crate::site::hosts_yaml::resolve::{REDIS_PASSWORD, endpoints, state_dir};

const NAME: &str = "accounts";

/// The plan, for any host with a router.
pub(super) fn plan(settings: &Settings, secrets: &SecretSet) -> anyhow::Result<String> {
    let ([mariadb, redis, s3], mut plan) = (endpoints(settings, ("tunnel", 3308)), Plan::default());
    mariadb.map_or(Ok(()), |at| plan.add_mariadb(secrets, at, "mariadb/admin"))?;
    redis.map_or(Ok(()), |at| plan.add_redis(secrets, at, REDIS_PASSWORD))?;
    s3.map_or(Ok(()), |at| plan.add_s3(secrets, at, S3))?;
    plan.text()
}

pub(super) fn task(settings: &Settings, secrets: &SecretSet) -> anyhow::Result<Component> {
    let mut own = Component::new(NAME, "quorate", &[]);
    let (plan, state) = (own.file("plan.json", plan(settings, secrets)?), state_dir(NAME));
    own.repeated_task(
        NAME,
        &format!("/usr/bin/quorate secrets apply-accounts {plan} --done={state}/done"),
    );
    Ok(own)
}

/// Writes `dir/accounts/NAME.env` for each account, and removes those of others.
pub(super) fn write_environments(dir: &Path, secrets: &SecretSet) -> anyhow::Result<()> {
    let (dir, mut written) = (dir.join(NAME), Vec::new());
    for (account, state) in secrets.accounts() {
        let lines = variables(account, state)
            .into_iter()
            .map(|(name, value)| format!("{name}={value}\n"));
        let path = dir.join(format!("{}.env", account.name));
        create_private_dir(&dir)?;
        replace_private(&path, String::from_iter(lines).as_bytes())?;
        written.push(path);
    }
    let present = fs::read_dir(&dir).into_iter().flatten().flatten().map(|it| it.path());
    for path in present.filter(|it| it.extension().is_some_and(|it| it == "env") && !written.contains(it)) {
        fs::remove_file(&path).with_context(|| format!("removing `{}`", path.display()))?;
    }
    Ok(())
}
