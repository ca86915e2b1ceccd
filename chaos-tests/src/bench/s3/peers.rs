//! The other proxies, set up for least cost: one thread, nothing logged.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, Result};
use rusty_s3::Credentials;
use tempfile::TempDir;

use crate::bench::beside::{Running, find, start};
use crate::free_port;
use crate::lab::{Lab, Server};
use crate::s3::Client;

/// Where everything is measured.
const BUCKET: &str = "bench";

/// A way to the store.
#[derive(Debug, Clone)]
pub struct Path {
    /// `router`, for example.
    pub name: &'static str,
    /// A client of this path.
    pub client: Client,
    /// The process in the middle; none on the direct way.
    pub pid: Option<i32>,
}

/// Everything that runs beside the lab. Killed on drop.
#[derive(Debug)]
pub struct Stage {
    /// The ways that there are on this machine.
    pub paths: Vec<Path>,
    /// Through the router, a bucket of which it keeps copies.
    pub kept: Client,
    _running: Vec<Running>,
    _folder: TempDir,
}

impl Stage {
    /// The way through the router.
    pub(super) fn router(&self) -> Result<&Path> {
        self.paths
            .iter()
            .find(|path| path.name == "router")
            .context("no router")
    }

    /// Starts the installed proxies, and reports the missing ones through `progress`.
    ///
    /// # Errors
    /// If an installed one does not start.
    pub fn set(lab: &Lab, progress: impl Fn(&str)) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("quorate-bench-").tempdir()?;
        let info = lab.info()?;
        let gateways = info.seaweedfs.context("the lab has no SeaweedFS")?.gateways;
        let app = &info.accounts["app"];
        let client = |address: &str| Client::new(address, BUCKET, Credentials::new(&app.user, &app.password));
        let router = info.routers.first().context("no router")?;
        let mut paths = vec![
            Path {
                name: "direct",
                client: client(&gateways[0].address)?,
                pid: None,
            },
            Path {
                name: "router",
                client: client(router.s3.as_deref().context("the lab has no S3")?)?,
                pid: router.pid,
            },
        ];
        let kept = Client::new(
            router.s3.as_deref().context("the lab has no S3")?,
            "models",
            Credentials::new(&app.user, &app.password),
        )?;
        let mut running = Vec::new();
        for (name, configure) in [("haproxy", haproxy as fn(u16, &[Server]) -> String), ("nginx", nginx)] {
            let Some(program) = find(name) else {
                progress(&format!(
                    "  {name} is not installed and left out; `scripts/setup.sh --bench` installs it"
                ));
                continue;
            };
            let port = free_port()?;
            let file = folder.path().join(format!("{name}.conf"));
            fs::write(&file, configure(port, &gateways))?;
            let mut command = Command::new(program);
            command.arg(if name == "haproxy" { "-f" } else { "-c" }).arg(&file);
            let process = start(command, folder.path(), port).with_context(|| format!("starting {name}"))?;
            paths.push(Path {
                name,
                client: client(&format!("127.0.0.1:{port}"))?,
                pid: Some(i32::try_from(process.0.id())?),
            });
            running.push(process);
        }
        Ok(Self {
            paths,
            kept,
            _running: running,
            _folder: folder,
        })
    }
}

fn haproxy(port: u16, gateways: &[Server]) -> String {
    let servers = (1..)
        .zip(gateways)
        .map(|(nth, gateway)| format!("  server g{nth} {}\n", gateway.address));
    format!(
        "global\n  nbthread 1\ndefaults\n  mode http\n  timeout connect 1s\n  timeout client 1m\n  timeout server 1m\n\
         frontend s3\n  bind 127.0.0.1:{port}\n  default_backend gateways\nbackend gateways\n{}",
        servers.collect::<String>()
    )
}

fn nginx(port: u16, gateways: &[Server]) -> String {
    let servers = gateways.iter().map(|gateway| format!("server {};", gateway.address));
    format!(
        "daemon off;\nmaster_process off;\nerror_log /dev/null;\npid nginx.pid;\nevents {{}}\nhttp {{\n  access_log off;\n  \
         client_body_temp_path body;\n  proxy_temp_path proxy;\n  fastcgi_temp_path f;\n  uwsgi_temp_path u;\n  scgi_temp_path s;\n  \
         upstream gateways {{ {} keepalive 64; }}\n  server {{\n    listen 127.0.0.1:{port};\n    client_max_body_size 0;\n    location / {{\n      \
         proxy_pass http://gateways;\n      proxy_http_version 1.1;\n      proxy_set_header Connection \"\";\n      \
         proxy_set_header Host $http_host;\n      proxy_request_buffering off;\n      proxy_buffering off;\n    }}\n  }}\n}}\n",
        servers.collect::<String>()
    )
}
