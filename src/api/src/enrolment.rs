//! How a router in a pod gets its certificate: it makes a key, and the supervisors sign it against the pod's service account token.

use std::fs;
use std::io;
use std::path::PathBuf;

use rcgen::CertificateParams;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::client::{Client, ClientError};
use crate::pki::{PkiError, write_private};
use crate::rest::RouterCertificateRequest;
use crate::tls::{Tls, TlsError, TlsFiles};

/// Where a router gets its certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Enrolment {
    /// REST APIs of the supervisors, for example `https://supervisor-0.supervisors.quorate.svc.cluster.local:7003`.
    pub api: Vec<String>,
    /// File with the token of the pod's service account, projected for the supervisors' audience.
    pub token_file: PathBuf,
}

/// Why a router got no certificate.
#[derive(Debug, Error)]
pub enum EnrolmentError {
    /// A file cannot be read.
    #[error("cannot read `{}`", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// The key cannot be generated, or the files cannot be written.
    #[error("cannot make a key and store it")]
    Key(#[from] PkiError),
    /// The supervisors refused, or none answers.
    #[error("the supervisors signed no certificate")]
    Refused(#[from] ClientError),
    /// The certificate is unusable.
    #[error("the certificate is unusable")]
    Certificate(#[from] TlsError),
}

impl Enrolment {
    /// The router's ID, from its certificate. Requests a certificate only if there is no usable one, so a router that
    /// restarts while the supervisors are down continues with its existing certificate, however old.
    ///
    /// # Errors
    /// If there is no certificate and the supervisors do not sign one.
    pub async fn router(&self, cluster: &str, files: &TlsFiles) -> Result<String, EnrolmentError> {
        let present = || Tls::load(files).and_then(|tls| tls.own_name());
        if present().is_err() {
            self.renew(cluster, files).await?;
        }
        Ok(present()?.name)
    }

    /// Generates a key, has it signed, and replaces `tls.key` and `tls.cert`.
    ///
    /// # Errors
    /// If the supervisors do not sign it. The existing files are then unchanged.
    pub async fn renew(&self, cluster: &str, files: &TlsFiles) -> Result<(), EnrolmentError> {
        let read = |path: &PathBuf| {
            fs::read_to_string(path).map_err(|source| EnrolmentError::File {
                path: path.clone(),
                source,
            })
        };
        let (ca, token) = (read(&files.ca)?, read(&self.token_file)?);
        let failed = |source| PkiError::Certificate {
            subject: "a router".to_owned(),
            source,
        };
        let key = crate::pki::generate_key().map_err(failed)?;
        let request = CertificateParams::default().serialize_request(&key).map_err(failed)?;
        let request = RouterCertificateRequest {
            cluster: cluster.to_owned(),
            request: request.pem().map_err(failed)?,
        };
        let client = Client::new(self.api.clone(), token.trim(), ca.as_bytes())?;
        let signed = client.router_certificate(&request).await?;
        write_private(&files.key, &key.serialize_pem())?;
        write_private(&files.cert, &signed.certificate)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::Authority;
    use crate::tls::Role;

    /// A container that restarts while the supervisors are away.
    #[tokio::test]
    async fn an_expired_certificate_is_better_than_none() {
        let dir = tempfile::tempdir().unwrap();
        let ended = Authority::create(dir.path(), "test")
            .unwrap()
            .with_cluster("prod")
            .with_days(0);
        let files = ended.issue(Role::Router, "apps-web-1", &[]).unwrap();
        let unreachable_api = Enrolment {
            api: vec!["https://127.0.0.1:1".to_owned()],
            token_file: files.ca.clone(),
        };
        assert_eq!(unreachable_api.router("prod", &files).await.unwrap(), "apps-web-1");
        fs::remove_file(&files.cert).unwrap();
        unreachable_api.router("prod", &files).await.unwrap_err();
    }
}
