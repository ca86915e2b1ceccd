//! HAProxy in front of a server, set up for least cost: one thread, TCP mode, nothing logged.

use std::net::TcpStream;
use std::path::{Path as FilePath, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use quorate_api::pki::Authority;
use quorate_api::tls::Role;

/// Debian keeps servers in sbin, which is not on every user's path.
const PROGRAMS: [&str; 3] = ["/usr/sbin/haproxy", "/usr/local/sbin/haproxy", "haproxy"];
/// Connections at a time; two files each.
pub(super) const CONNECTIONS_MAX: u32 = 9_800;
/// How many times to poll for a listening port.
const POLLS_MAX: u32 = 200;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A running HAProxy, killed when dropped.
#[derive(Debug)]
pub(super) struct Haproxy {
    child: Child,
    pub(super) address: String,
    /// The process that ends this one's TLS connections, and whose CPU time is not counted.
    far_end: Option<Box<Self>>,
}

impl Haproxy {
    /// Starts one that forwards to `server`; its configuration goes to `folder`.
    pub(super) fn start(folder: &FilePath, server: &str) -> Result<Self> {
        Self::with_options(folder, "", server)
    }

    /// Starts one that encrypts its backend connections, as the router does. A second one decrypts them in front of `server`,
    /// because the agent accepts TLS only with its own protocol.
    pub(super) fn start_with_tls(folder: &FilePath, server: &str) -> Result<Self> {
        let folder = tempfile::tempdir_in(folder)?.keep();
        let files = Authority::create(&folder.join("pki"), "bench")?.issue(Role::Agent, "backend", &[])?;
        let pem = folder.join("backend.pem");
        std::fs::write(&pem, [std::fs::read(&files.cert)?, std::fs::read(&files.key)?].concat())?;
        let far_end = Self::with_options(&folder, &format!("ssl crt {}", pem.display()), server)?;
        let backend = format!("{} ssl verify required ca-file {}", far_end.address, files.ca.display());
        let mut near_end = Self::with_options(&folder, "", &backend)?;
        near_end.far_end = Some(Box::new(far_end));
        Ok(near_end)
    }

    fn with_options(folder: &FilePath, bind_options: &str, server: &str) -> Result<Self> {
        let port = crate::free_port()?;
        let address = format!("127.0.0.1:{port}");
        let config = folder.join(format!("haproxy-{port}.cfg"));
        std::fs::write(&config, configuration(&format!("{address} {bind_options}"), server))?;
        let child = spawn(&config)?;
        let mut started = Self {
            child,
            address,
            far_end: None,
        };
        for _ in 0..POLLS_MAX {
            if TcpStream::connect(&started.address).is_ok() {
                return Ok(started);
            }
            if let Some(status) = started.child.try_wait()? {
                bail!(
                    "HAProxy ended ({status}); try it by hand: haproxy -db -f {}",
                    config.display()
                );
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        bail!("HAProxy does not listen on {}", started.address)
    }

    pub(super) fn pid(&self) -> Result<i32> {
        Ok(i32::try_from(self.child.id())?)
    }
}

impl Drop for Haproxy {
    fn drop(&mut self) {
        // It may have ended by itself; either way it is collected.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn spawn(config: &PathBuf) -> Result<Child> {
    for program in PROGRAMS {
        let started = Command::new(program)
            .arg("-db")
            .arg("-f")
            .arg(config)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        match started {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            other => return other.with_context(|| format!("starting {program}")),
        }
    }
    bail!("no HAProxy here: run scripts/setup.sh --bench")
}

/// Without delay is how HAProxy treats TCP anyway (`TCP_NODELAY` is set on both sides).
fn configuration(listen: &str, server: &str) -> String {
    format!(
        "global\n  nbthread 1\n  maxconn {CONNECTIONS_MAX}\n\
         defaults\n  mode tcp\n  timeout connect 5s\n  timeout client 1h\n  timeout server 1h\n\
         frontend clients\n  bind {listen}\n  default_backend servers\n\
         backend servers\n  server primary {server}\n"
    )
}
