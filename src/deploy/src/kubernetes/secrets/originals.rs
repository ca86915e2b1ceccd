//! Generates certificates, passwords and tokens. Existing ones are kept, so that the command can be repeated.

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use quorate_api::pki::{Authority, CA_CERT, CA_KEY, ROUTERS_CERT, ROUTERS_KEY, RouterAuthority};

use super::catalogue;
use super::certificates::subjects;
use crate::credentials::issue;
use crate::kubernetes::files::Files;
use crate::secrets::SecretSet;
use crate::site::quorate_yaml::Values;

/// Generates those that are missing in the tier's folder `dir`. Returns the files from which others are rendered,
/// and the states of the secrets among them.
pub(crate) fn ensure(dir: &Path, values: &Values) -> anyhow::Result<(Files, SecretSet)> {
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
    let secrets = SecretSet::open(&secrets, catalogue::entries(values))?;
    for (entry, _) in secrets.iter() {
        read(format!("secrets/{}", entry.name))?;
    }
    Ok((files, secrets))
}
