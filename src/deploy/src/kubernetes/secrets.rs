//! The folder `secrets`. The [`originals`] are random and are kept; all other files are derived from them on every run.

pub(crate) mod catalogue;
pub(super) mod certificates;
pub(crate) mod job;
pub(super) mod originals;

use quorate_api::pki::{CA_CERT, CA_KEY, ROUTERS_CERT};

use super::files::Files;
use super::{accounts, mariadb, redis, registry, seaweedfs};
use crate::secrets::{Kind, SecretSet, redis_login};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::files::{CA, OTHER_SUFFIX, RENEWAL_KEY, ROTATIONS};
use crate::site::quorate_yaml::layout::redis::{PASSWORD, ROUTER_PASSWORD};

/// The derived files.
pub(super) fn render(values: &Values, originals: &Files, secrets: &SecretSet) -> anyhow::Result<Files> {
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
    files.put(ROTATIONS, secrets.rotations_file()?);
    for cluster in values.clusters.keys() {
        files.put(mariadb::rotated_file(cluster), secrets.mariadb_file(cluster)?);
    }
    for servers in values.redis.iter() {
        let [default, router] = [PASSWORD, ROUTER_PASSWORD].map(|file| servers.secret_file(file));
        files.put(
            servers.secret_file(redis::LOGIN),
            redis_login(secrets, &servers.name, &default, Some(&router))?,
        );
    }
    for (entry, state) in secrets
        .iter()
        .filter(|(entry, _)| matches!(entry.kind, Kind::RegistryToken))
    {
        let current = state.current();
        let other = state
            .accepted()
            .into_iter()
            .find(|it| it.generation != current.generation);
        files.put(
            format!("secrets/{}{OTHER_SUFFIX}", entry.name),
            other.unwrap_or(current).value(),
        );
    }
    accounts::render(values, secrets, &mut files)?;
    for config in values.seaweedfs.iter() {
        seaweedfs::secrets::render(values, config, secrets, &mut files)?;
    }
    registry::bootstrap::render_script(values, originals, &mut files)?;
    Ok(files)
}
