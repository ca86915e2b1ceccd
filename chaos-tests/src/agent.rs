//! A Redis or SeaweedFS agent that is linked to a group of supervisors, seen through its health endpoint.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::pki::Authority;
use quorate_api::tls::{Role, TlsFiles};
use serde_json::Value;

use crate::wait::until;

/// For one HTTP response.
const RESPONSE_MAX: Duration = Duration::from_secs(10);

/// The options and the endpoint of one agent.
#[derive(Debug)]
pub struct LinkedAgent {
    /// For `redis serve` or `storage serve`.
    pub arguments: Vec<String>,
    endpoint: SocketAddr,
}

impl LinkedAgent {
    /// Issues a certificate for `node`. `folder` has the supervisors' files.
    ///
    /// # Errors
    /// If those cannot be read.
    pub fn new(folder: &Path, role: Role, cluster: &str, node: &str) -> Result<Self> {
        let TlsFiles { ca, cert, key, .. } = Authority::load(&folder.join("pki"))?.issue(role, node, &[])?;
        let config: Value = serde_json::from_slice(&fs::read(folder.join("s1.yaml"))?)?;
        let peers = config["peers"].as_array().context("no peers")?;
        let links: Vec<&str> = peers.iter().filter_map(|peer| peer["link"].as_str()).collect();
        let endpoint = quorate_testkit::free_address()?;
        let arguments = vec![
            format!("--supervisors={}", links.join(",")),
            "--tier=main".to_owned(),
            format!("--cluster={cluster}"),
            format!("--link-cacert={}", ca.display()),
            format!("--link-cert={}", cert.display()),
            format!("--link-key={}", key.display()),
            format!("--host=host-of-{node}"),
            format!("--metrics-listen={endpoint}"),
        ];
        Ok(Self { arguments, endpoint })
    }

    /// The whole HTTP response.
    ///
    /// # Errors
    /// If there is none.
    pub fn get(&self, path: &str) -> Result<String> {
        let (mut stream, mut response) = (TcpStream::connect(self.endpoint)?, String::new());
        stream.set_read_timeout(Some(RESPONSE_MAX))?;
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
        stream.read_to_string(&mut response)?;
        Ok(response)
    }

    /// Waits for a response that contains `text`.
    ///
    /// # Errors
    /// If none does.
    pub fn shows(&self, path: &str, text: &str) -> Result<()> {
        until(text, || {
            let response = self.get(path)?;
            ensure!(response.contains(text), "{response}");
            Ok(true)
        })
    }
}
