//! Mutual TLS for gRPC, which carries all commands and object names, for the filers' HTTP, and optionally for object
//! content (docs/decisions/mutual-tls.md).

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use tonic::transport::{Certificate, ClientTlsConfig, Identity};

use crate::Error;

/// The server sections of `security.toml`.
const SERVERS: [&str; 4] = ["master", "volume", "filer", "s3"];

/// The CA that verifies servers, and the client's own certificate. The files are read for each new connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tls {
    /// PEM of the CA that signs the servers' certificates.
    pub ca: PathBuf,
    /// PEM of the client certificate chain.
    pub cert: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
    /// A name that every server's certificate contains; none: each must contain the host at which the server is called.
    pub name: Option<String>,
}

impl Tls {
    /// Flags of `quorate storage serve` that restart a server when its certificates change. With content encryption, a
    /// server reads these files only at startup.
    #[must_use]
    pub fn restart_flags(&self) -> [String; 2] {
        [&self.ca, &self.cert].map(|file| format!("--restart-for={}", file.display()))
    }

    /// Flags with which `quorate storage serve` calls the masters.
    #[must_use]
    pub fn client_flags(&self) -> Vec<String> {
        let files = [("cacert", &self.ca), ("cert", &self.cert), ("key", &self.key)];
        let files = files.map(|(name, path)| format!("--{name}={}", path.display()));
        files
            .into_iter()
            .chain(self.name.iter().map(|name| format!("--tls-name={name}")))
            .collect()
    }

    /// Flags that make an S3 gateway require mutual TLS. `prefix` is `-` for `weed s3`, and `-s3.` for `weed filer`.
    #[must_use]
    pub fn gateway_flags(&self, prefix: &str) -> Vec<String> {
        let files = [("cacert", &self.ca), ("cert", &self.cert), ("key", &self.key)];
        let files = files.map(|(name, path)| format!("{prefix}{name}.file={}", path.display()));
        files
            .into_iter()
            .chain([format!("{prefix}tlsVerifyClientCert")])
            .collect()
    }

    pub(crate) fn config(&self) -> Result<ClientTlsConfig, Error> {
        let read = |path: &PathBuf| {
            fs::read(path).map_err(|source| Error::Certificate {
                path: path.clone(),
                source,
            })
        };
        let config = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(read(&self.ca)?))
            .identity(Identity::from_pem(read(&self.cert)?, read(&self.key)?));
        Ok(match &self.name {
            Some(name) => config.domain_name(name),
            None => config,
        })
    }
}

/// The content of `security.toml` for a server with these files. Only certificates with a common name in `callers` may
/// call it over gRPC, because the same CA signs those of application pods. A filer's HTTP port accepts every
/// certificate of the CA, since routers use it. With `encrypt_content` so does a volume server's, whose certificate
/// must name the host of its `-ip`.
#[must_use]
pub fn security_toml_text(files: &Tls, callers: &[String], encrypt_content: bool) -> String {
    // A JSON string is also a valid TOML string.
    let quoted = |path: &Path| serde_json::Value::from(path.to_string_lossy());
    let pair = format!("cert = {}\nkey = {}\n", quoted(&files.cert), quoted(&files.key));
    let callers = serde_json::Value::from(callers.join(","));
    let mut text = format!("[grpc]\nca = {}\n\n[grpc.client]\n{pair}", quoted(&files.ca));
    for server in SERVERS {
        let _it_cannot_fail = write!(text, "\n[grpc.{server}]\n{pair}allowed_commonNames = {callers}\n");
    }
    let mutual = format!("{pair}ca = {}\n", quoted(&files.ca));
    if encrypt_content {
        let _it_cannot_fail = write!(
            text,
            "\n[https.volume]\n{mutual}\n[https.client]\nenabled = true\n{mutual}"
        );
    }
    text + &format!("\n[https.filer]\n{mutual}")
}
