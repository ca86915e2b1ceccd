//! Generates certificates, passwords and tokens. Existing ones are kept, so that the command can be repeated.

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use quorate_api::pki::{Authority, CA_CERT, CA_KEY, ROUTERS_CERT, ROUTERS_KEY, RouterAuthority};

use super::certificates::subjects;
use crate::credentials::{self, admin_token, issue};
use crate::kubernetes::files::Files;
use crate::kubernetes::seaweedfs::accounts;
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::files::{ADMIN_TOKEN, ADMIN_TOKENS, PASSWORDS, ROUTER};
use crate::site::quorate_yaml::layout::{platform, redis, seaweedfs};

/// Generates those that are missing in the tier's folder `dir`. Returns the ones from which other files are rendered.
pub(crate) fn ensure(dir: &Path, values: &Values) -> anyhow::Result<Files> {
    let (secrets, pki) = (dir.join("secrets"), dir.join("secrets/pki"));
    if !pki.join(CA_KEY).exists() {
        Authority::create(&pki, "Quorate").context("making the root certificate")?;
    }
    if !pki.join(ROUTERS_KEY).exists() {
        RouterAuthority::create(&pki).context("making the routers' authority")?;
    }
    let mut wanted = vec![CA_CERT, ROUTERS_CERT];
    wanted.extend(values.renew_certificates.then_some(CA_KEY));
    let mut files = Files::default();
    let mut read = |name: String| {
        let path = dir.join(&name);
        let text = fs::read_to_string(&path).with_context(|| format!("reading `{}`", path.display()));
        text.map(|text| files.put(name, text))
    };
    wanted.iter().try_for_each(|name| read(format!("secrets/pki/{name}")))?;
    if values.cert_manager.is_none() {
        subjects(values).iter().try_for_each(|holder| issue(&pki, holder))?;
    }
    let generate = |name: &str| {
        let path = dir.join(name);
        let parent = path.parent().unwrap_or(dir);
        fs::create_dir_all(parent).with_context(|| format!("making `{}`", parent.display()))?;
        credentials::ensure(&path)
    };
    for cluster in values.clusters.keys() {
        for account in PASSWORDS {
            generate(&format!("secrets/{cluster}/{account}"))?;
        }
        read(format!("secrets/{cluster}/{ROUTER}"))?;
    }
    let mut passwords = Vec::from_iter(values.redis.iter().map(|it| it.secret_file(redis::PASSWORD)));
    for store in values.seaweedfs.iter() {
        passwords.extend([seaweedfs::PASSWORD, seaweedfs::KEY].map(|name| store.secret_file(name)));
        passwords.extend(accounts::of(values, store).into_iter().map(|it| it.key_file));
    }
    for name in passwords.into_iter().chain(platform::originals(values)) {
        generate(&name)?;
        read(name)?;
    }
    admin_token(&secrets.join(ADMIN_TOKEN), &secrets.join(ADMIN_TOKENS))?;
    Ok(files)
}
