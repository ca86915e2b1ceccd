//! The folder `secrets`. The [`originals`] are random and are kept; all other files are derived from them on every run.

pub(super) mod certificates;
pub(crate) mod job;
pub(super) mod originals;

use quorate_api::pki::{CA_CERT, CA_KEY, ROUTERS_CERT};

use super::files::Files;
use super::{redis, registry, seaweedfs};
use crate::credentials::redis_login;
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::files::{CA, RENEWAL_KEY};
use crate::site::quorate_yaml::layout::redis::PASSWORD;

/// The derived files.
pub(super) fn render(values: &Values, originals: &Files) -> anyhow::Result<Files> {
    let mut files = Files::default();
    let pki = |name: &str| originals.text(&format!("secrets/pki/{name}"));
    let issuer = values.cert_manager.as_ref().map_or("", |it| &it.ca);
    files.put(
        format!("secrets/{CA}"),
        [pki(CA_CERT)?, pki(ROUTERS_CERT)?, issuer].concat(),
    );
    if values.renew_certificates {
        files.put(format!("secrets/{RENEWAL_KEY}"), pki(CA_KEY)?);
    }
    for servers in values.redis.iter() {
        let password = originals.text(&servers.secret_file(PASSWORD))?.trim();
        files.put(servers.secret_file(redis::LOGIN), redis_login(password));
    }
    for config in values.seaweedfs.iter() {
        seaweedfs::secrets::render(values, config, originals, &mut files)?;
    }
    registry::bootstrap::render_script(values, originals, &mut files)?;
    Ok(files)
}
