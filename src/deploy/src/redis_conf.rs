//! The `redis.conf` of a server on a host, in a pod or in a lab.
//!
//! A pod restarts when its file changes, so the order of the directives is fixed.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

/// The flags of `quorate redis serve` for a cluster with the policy `cache`, which prefers a fast failover to its data.
pub const CACHE_AGENT_FLAGS: [&str; 2] = ["--restart-timeout=0", "--quarantine-mib=0"];
const TCP_BACKLOG: &str = "tcp-backlog 4096\n";
/// Without full coverage, the other shards keep serving while one is down.
const CLUSTER: &str = "cluster-enabled yes\ncluster-require-full-coverage no\ncluster-node-timeout 5000\n";

/// One server's configuration. `to_string` returns the file.
#[derive(Debug)]
pub struct RedisConf<'a> {
    /// The port for clients and replication.
    pub port: u16,
    /// TLS for clients, replication and the cluster bus.
    pub tls: Option<Tls<'a>>,
    /// The data directory.
    pub dir: &'a Path,
    /// Where the server runs.
    pub environment: Environment<'a>,
    /// The `maxmemory-policy`.
    pub eviction: &'a str,
    /// Further directives, which override the others.
    pub settings: &'a BTreeMap<String, String>,
}

/// A server's TLS files.
#[derive(Debug, Clone, Copy)]
pub struct Tls<'a> {
    /// The CA's certificate.
    pub ca: &'a Path,
    /// The server's certificate and key, unless its command line names them.
    pub identity: Option<(&'a Path, &'a Path)>,
}

/// Where a server runs, with the settings that only apply there.
#[derive(Debug, Clone, Copy)]
pub enum Environment<'a> {
    /// On a host, under systemd.
    Host {
        /// The host's name, which keeps a replica off its master's host.
        name: &'a str,
        /// The memory for keys.
        maxmemory_mib: u32,
    },
    /// In a pod.
    Pod {
        /// The port of the cluster bus.
        bus: u16,
        /// The memory for keys.
        maxmemory_mib: u32,
        /// The file with the directives that set the password.
        login: &'a str,
    },
    /// On loopback, in a lab.
    Lab {
        /// The port of the cluster bus.
        bus: u16,
        /// The memory for keys; unlimited if `None`.
        maxmemory_mib: Option<u32>,
    },
}

impl fmt::Display for RedisConf<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (port, eviction) = (self.port, self.eviction);
        let path = |path: &Path| argument(&path.to_string_lossy());
        if let Some(tls) = self.tls {
            writeln!(f, "port 0\ntls-port {port}\ntls-cluster yes\ntls-replication yes")?;
            writeln!(f, "tls-ca-cert-file {}", path(tls.ca))?;
            if let Some((cert, key)) = tls.identity {
                writeln!(f, "tls-cert-file {}\ntls-key-file {}", path(cert), path(key))?;
            }
        } else {
            writeln!(f, "port {port}")?;
        }
        let storage = format!("dir {}\nappendonly yes\n", path(self.dir));
        let memory = |sizes: String| format!("repl-diskless-sync-delay 0\n{sizes}maxmemory-policy {eviction}\n");
        match self.environment {
            Environment::Host { name, maxmemory_mib } => {
                writeln!(f, "{storage}{TCP_BACKLOG}{CLUSTER}cluster-announce-hostname {name}")?;
                f.write_str(&memory(sizes(maxmemory_mib)))?;
            }
            Environment::Pod {
                bus,
                maxmemory_mib,
                login,
            } => {
                writeln!(f, "cluster-port {bus}\nbind * -::*\nprotected-mode no")?;
                let memory = memory(sizes(maxmemory_mib));
                writeln!(f, "{storage}{CLUSTER}{TCP_BACKLOG}{memory}include {login}")?;
            }
            Environment::Lab { bus, maxmemory_mib } => {
                writeln!(f, "cluster-port {bus}\nbind 127.0.0.1")?;
                let memory = memory(
                    maxmemory_mib
                        .map(|mib| format!("maxmemory {mib}mb\n"))
                        .unwrap_or_default(),
                );
                writeln!(f, "{storage}{CLUSTER}{memory}save \"\"\nenable-debug-command local")?;
                f.write_str("proc-title-template \"{title} {config-file} {listen-addr} {server-mode}\"\n")?;
            }
        }
        self.settings
            .iter()
            .try_for_each(|(name, value)| f.write_str(&directive(name, value)))
    }
}

/// One argument in redis.conf. It is quoted only if necessary, so that existing Secrets stay unchanged.
pub(crate) fn argument(text: &str) -> String {
    if text.contains(|c: char| c.is_ascii_whitespace() || matches!(c, '"' | '\'')) {
        format!("\"{}\"", text.as_bytes().escape_ascii())
    } else {
        text.to_owned()
    }
}

/// A line of `redis.conf`.
fn directive(name: &str, value: &str) -> String {
    let value = match value.to_ascii_lowercase().as_str() {
        "" => "\"\"",
        "true" => "yes",
        "false" => "no",
        _ => value,
    };
    format!("{name} {value}\n")
}

/// The lines of `redis.conf` that depend on the memory for keys.
fn sizes(maxmemory_mib: u32) -> String {
    // With the default backlog of 1 MiB, every short disconnection costs a full synchronization.
    let backlog = (maxmemory_mib / 20).max(1);
    // The replica's output buffer holds all writes during a full synchronization. The default limit also disconnects a
    // replica after 60 s above 64 MiB.
    let buffer = (maxmemory_mib / 3).max(256);
    // A server with an AOF never loads its snapshots, which would take twice the data on disk and delay each stop.
    format!(
        "repl-backlog-size {backlog}mb\nclient-output-buffer-limit replica {buffer}mb 0 0\nsave \"\"\nmaxmemory {maxmemory_mib}mb\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(tls: Option<Tls<'_>>, dir: &str, environment: Environment<'_>) -> String {
        let conf = RedisConf {
            port: 7379,
            tls,
            dir: Path::new(dir),
            environment,
            eviction: "noeviction",
            settings: &[("appendfsync".to_owned(), "false".to_owned())].into(),
        };
        conf.to_string()
    }

    #[test]
    fn the_files_of_hosts_and_pods_keep_their_order() {
        let (ca, identity) = (Path::new("/ca"), Some((Path::new("/crt"), Path::new("/key"))));
        let listen = "port 0\ntls-port 7379\ntls-cluster yes\ntls-replication yes\ntls-ca-cert-file /ca\n";
        let memory = "repl-diskless-sync-delay 0\nrepl-backlog-size 5mb\nclient-output-buffer-limit replica 256mb 0 0\n\
                      save \"\"\nmaxmemory 100mb\nmaxmemory-policy noeviction\n";
        let host = Environment::Host {
            name: "a",
            maxmemory_mib: 100,
        };
        let expected = format!(
            "{listen}tls-cert-file /crt\ntls-key-file /key\ndir /d\nappendonly yes\ntcp-backlog 4096\ncluster-enabled yes\n\
             cluster-require-full-coverage no\ncluster-node-timeout 5000\ncluster-announce-hostname a\n{memory}appendfsync no\n"
        );
        assert_eq!(text(Some(Tls { ca, identity }), "/d", host), expected);
        let pod = Environment::Pod {
            bus: 1,
            maxmemory_mib: 100,
            login: "/login",
        };
        let expected = format!(
            "{listen}cluster-port 1\nbind * -::*\nprotected-mode no\ndir /d\nappendonly yes\ncluster-enabled yes\n\
             cluster-require-full-coverage no\ncluster-node-timeout 5000\ntcp-backlog 4096\n{memory}include /login\nappendfsync no\n"
        );
        assert_eq!(text(Some(Tls { ca, identity: None }), "/d", pod), expected);
    }

    #[test]
    fn a_labs_server_stays_on_loopback_and_its_directory_may_have_spaces() {
        let text = text(
            None,
            "/my lab",
            Environment::Lab {
                bus: 1,
                maxmemory_mib: None,
            },
        );
        assert!(
            text.starts_with("port 7379\ncluster-port 1\nbind 127.0.0.1\ndir \"/my lab\"\n"),
            "{text}"
        );
        assert!(!text.contains("maxmemory "), "{text}");
    }
}
