//! The configuration and data directory of a server, accessed without its process.

mod aof;
mod checkpoint;
mod content;
mod damage;
mod quarantine;
mod tail;
mod users;

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use quorate_model::UnixMillis;
use quorate_model::redis::{NodeId, NodeLine, NodeTable};

use crate::parse::{announced_address, parse_nodes_conf, rewrite_addresses, rewrite_as_replica};

pub use aof::AofEnd;
pub use checkpoint::{Checkpoint, Checkpoints};
use content::has_keys;
pub use quarantine::Divergence;

/// The deepest nesting of `include` directives that is followed.
const INCLUDES_MAX: usize = 8;

/// The settings that locate a server's address and files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataDir {
    /// The `host:port` on which it will listen.
    pub address: String,
    dir: PathBuf,
    /// The name of `nodes.conf` in `dir`. The next two fields name the snapshot and the AOF directory.
    nodes_conf: String,
    snapshot: String,
    aof_dirname: String,
    /// The base name of the AOF, if `appendonly` is on.
    aof_name: Option<String>,
    clustered: bool,
    /// Whether `address` is a TLS port.
    encrypted: bool,
    /// The path of its certificate.
    certificate: Option<String>,
    /// The configuration file, its includes and the `aclfile`.
    config_files: Vec<PathBuf>,
    /// The configured values of the [`FULL_SYNC_SETTINGS`] settings.
    full_sync_settings: [String; FULL_SYNC_SETTINGS.len()],
}

/// How much of its data a master had on disk when it exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Saved {
    /// It did not shut down cleanly.
    Unknown,
    /// It shut down with all of its keys on disk.
    All,
    /// It shut down without any keys, so files without keys have lost nothing.
    NoKeys,
}

/// The settings that delay a full synchronization: name, default, and the value that withholds it.
const FULL_SYNC_SETTINGS: [(&str, &str, &str); 3] = [
    ("repl-diskless-sync", "yes", "yes"),
    ("repl-diskless-sync-delay", "5", "2000000000"),
    ("repl-diskless-sync-max-replicas", "0", "0"),
];

impl DataDir {
    /// Parses a command line: the program, an optional configuration file, and `--setting value …`.
    #[must_use]
    pub fn of(command: &[String]) -> Self {
        let mut settings = Vec::new();
        let arguments = command.get(1..).unwrap_or_default();
        let arguments = match arguments.split_first() {
            Some((file, rest)) if !file.starts_with("--") => {
                read(Path::new(file), &mut settings, INCLUDES_MAX);
                rest
            }
            _ => arguments,
        };
        for word in arguments {
            match word.strip_prefix("--") {
                Some(name) => settings.push((name.to_lowercase(), Vec::new())),
                None => {
                    if let Some((_, values)) = settings.last_mut() {
                        values.push(word.clone());
                    }
                }
            }
        }
        let last = |name: &str| {
            let found = settings.iter().rev().find(|(other, _)| other == name);
            found.and_then(|(_, values)| values.first()).cloned()
        };
        let text = |name: &str, default: &str| last(name).unwrap_or_else(|| default.to_owned());
        let is_on = |name: &str| last(name).is_some_and(|value| value.eq_ignore_ascii_case("yes"));
        let host = text("bind", "127.0.0.1");
        let host = match host.trim_start_matches('-') {
            "*" | "0.0.0.0" | "::" | "" => "127.0.0.1",
            host => host,
        };
        // If both ports are set, clients and other nodes use the TLS port.
        let port = last("tls-port").filter(|port| port != "0");
        let included = settings.iter().filter(|(name, _)| name == "include");
        let included = included.filter_map(|(_, values)| values.first().map(PathBuf::from));
        let acl_file = last("aclfile").filter(|file| !file.is_empty());
        Self {
            config_files: included
                .chain(acl_file.map(|file| Path::new(&text("dir", ".")).join(file)))
                .collect(),
            certificate: last(CERTIFICATE),
            encrypted: port.is_some(),
            address: format!("{host}:{}", port.unwrap_or_else(|| text("port", "6379"))),
            dir: PathBuf::from(text("dir", ".")),
            nodes_conf: text("cluster-config-file", "nodes.conf"),
            snapshot: text("dbfilename", "dump.rdb"),
            aof_dirname: text("appenddirname", "appendonlydir"),
            aof_name: is_on("appendonly").then(|| text("appendfilename", "appendonly.aof")),
            clustered: is_on("cluster-enabled"),
            full_sync_settings: FULL_SYNC_SETTINGS.map(|(name, default, _)| text(name, default)),
        }
    }

    /// The data directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Whether it is in cluster mode and knows no other node, because it is new or has lost its disk.
    #[must_use]
    pub fn is_unjoined(&self) -> bool {
        self.clustered && self.membership().is_none_or(|(_, others)| others.is_empty())
    }

    /// Additional start arguments that withhold full synchronizations, which would delete the replicas' data.
    pub fn withhold_full_sync_args() -> impl Iterator<Item = String> {
        let words = FULL_SYNC_SETTINGS
            .into_iter()
            .map(|(name, _, withholding_value)| [format!("--{name}"), withholding_value.to_owned()]);
        words.flatten()
    }

    /// The configured settings, which allow full synchronizations again.
    #[must_use]
    pub fn allow_full_sync_settings(&self) -> Vec<(&'static str, String)> {
        let names = FULL_SYNC_SETTINGS.iter().map(|(name, ..)| *name);
        names.zip(self.full_sync_settings.iter().cloned()).collect()
    }

    /// The current content of its certificate file, and the setting that makes the running server reload it. `None`
    /// without TLS.
    #[must_use]
    pub fn certificate(&self) -> Option<(Vec<u8>, (&'static str, String))> {
        let file = self.certificate.clone()?;
        Some((fs::read(self.dir.join(&file)).ok()?, (CERTIFICATE, file)))
    }

    /// Its own line and the other nodes' addresses from `nodes.conf`. `None` if that file is missing or unreadable.
    #[must_use]
    pub fn membership(&self) -> Option<(NodeLine, Vec<String>)> {
        let nodes = self.nodes()?;
        let own = nodes.values().find(|line| line.myself)?.clone();
        let others = nodes.into_values().filter(|line| !line.myself);
        Some((own, others.filter_map(|line| line.address).collect()))
    }

    /// The address at which other nodes reach the server, once it knows that.
    #[must_use]
    pub fn announced_address(&self) -> Option<String> {
        let text = fs::read_to_string(self.dir.join(&self.nodes_conf)).ok()?;
        announced_address(&text, self.encrypted)
    }

    /// All nodes in its `nodes.conf`. Its own has the local address.
    #[must_use]
    pub fn nodes(&self) -> Option<NodeTable> {
        let text = fs::read_to_string(self.dir.join(&self.nodes_conf)).ok()?;
        parse_nodes_conf(&text, &self.address, self.encrypted).ok()
    }

    /// Rewrites `nodes.conf` so that the server starts as a replica of the master that replaced it. As a master it
    /// would briefly claim its old slots, and up to Redis 7.0 other nodes may accept that claim and delete their keys.
    ///
    /// # Errors
    /// The file cannot be read or replaced.
    pub fn rewrite_as_replica_of(&self, master: &NodeId) -> io::Result<()> {
        let file = self.dir.join(&self.nodes_conf);
        let text = fs::read_to_string(&file)?;
        let Some(text) = rewrite_as_replica(&text, master) else {
            return Ok(());
        };
        self.replace(&self.nodes_conf, &text)
    }

    /// Writes the current addresses and bus ports of these nodes to `nodes.conf`.
    ///
    /// # Errors
    /// The file cannot be read or replaced.
    pub fn update_addresses(&self, moved: &[&NodeLine]) -> io::Result<()> {
        let text = fs::read_to_string(self.dir.join(&self.nodes_conf))?;
        self.replace(&self.nodes_conf, &rewrite_addresses(&text, moved, self.encrypted))
    }

    /// Replaces a file atomically.
    fn replace(&self, name: &str, text: &str) -> io::Result<()> {
        quorate_fs::replace(&self.dir.join(name), text.as_bytes(), quorate_fs::Options::DEFAULT)
    }

    /// Records that the server was ahead of its replicas when it exited, so that it remains the master at its next
    /// start.
    ///
    /// # Errors
    /// The marker file cannot be written.
    pub fn mark_ahead(&self, saved: Saved) -> io::Result<()> {
        let text = match saved {
            Saved::Unknown => "",
            Saved::All => COMPLETE,
            Saved::NoKeys => NO_KEYS,
        };
        fs::write(self.dir.join(AHEAD_MARKER_FILE), text)
    }

    /// What the marker of `mark_ahead` says about the files.
    #[must_use]
    pub fn saved(&self) -> Saved {
        match fs::read_to_string(self.dir.join(AHEAD_MARKER_FILE)).as_deref() {
            Ok(COMPLETE) => Saved::All,
            Ok(NO_KEYS) => Saved::NoKeys,
            _ => Saved::Unknown,
        }
    }

    /// Whether the marker of `mark_ahead` exists.
    #[must_use]
    pub fn is_ahead(&self) -> bool {
        self.dir.join(AHEAD_MARKER_FILE).exists()
    }

    /// Removes that marker, once the server is running again.
    pub fn clear_ahead(&self) {
        let _there_is_rarely_one = fs::remove_file(self.dir.join(AHEAD_MARKER_FILE));
    }

    /// Whether a server that has shut down cleanly by `now` saved all of its data: it has an AOF, or has just written
    /// its snapshot.
    #[must_use]
    pub fn has_saved(&self, now: UnixMillis) -> bool {
        let written = fs::metadata(self.dir.join(&self.snapshot)).and_then(|it| it.modified());
        let recently = UNIX_EPOCH + Duration::from_millis(now.0).saturating_sub(SAVED_WITHIN);
        self.aof_name.is_some() || written.is_ok_and(|written| written >= recently)
    }

    /// Whether it would load any data. With the AOF enabled it never loads its snapshot, which every former replica
    /// has.
    #[must_use]
    pub fn has_data(&self) -> bool {
        let Some(name) = &self.aof_name else {
            return has_keys(&self.dir.join(&self.snapshot));
        };
        // Up to Redis 6 the AOF was a single file.
        self.aof_paths().iter().any(|file| has_keys(file)) || has_keys(&self.dir.join(name))
    }
}

/// Setting this, even to its current value, makes a server reload all its TLS files.
const CERTIFICATE: &str = "tls-cert-file";
/// The marker file of `mark_ahead`, in the data directory.
const AHEAD_MARKER_FILE: &str = "quorate-ahead";
const COMPLETE: &str = "complete";
const NO_KEYS: &str = "empty";
/// The longest time from the last write to a shutdown snapshot, through its sync, to the process's exit.
const SAVED_WITHIN: Duration = Duration::from_secs(10);

fn read(file: &Path, settings: &mut Vec<(String, Vec<String>)>, includes: usize) {
    let Ok(text) = fs::read_to_string(file) else { return };
    settings.push(("include".to_owned(), vec![file.display().to_string()]));
    for line in text.lines() {
        let line = line.trim();
        let mut words = line
            .split_ascii_whitespace()
            .map(|word| word.trim_matches('"').to_owned());
        match words.next() {
            Some(name) if !name.starts_with('#') => {
                let values: Vec<String> = words.collect();
                if name.eq_ignore_ascii_case("include")
                    && let (Some(path), Some(left)) = (values.first(), includes.checked_sub(1))
                {
                    read(Path::new(path), settings, left);
                } else {
                    settings.push((name.to_lowercase(), values));
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(ToOwned::to_owned).collect()
    }

    #[test]
    fn the_last_setting_wins_wherever_it_is() {
        let dir_path = std::env::temp_dir().join(format!("quorate-home-{}", std::process::id()));
        fs::create_dir_all(&dir_path).unwrap();
        let (file, more) = (dir_path.join("redis.conf"), dir_path.join("more.conf"));
        fs::write(&more, "port 7001\ndir \"/srv/more\"\nrepl-diskless-sync-delay 7\n").unwrap();
        fs::write(
            &file,
            format!("# port 1\nport 7000\ninclude {}\nbind * -::*\n", more.display()),
        )
        .unwrap();
        let home = DataDir::of(&words(&format!("redis-server {} --port 7002", file.display())));
        assert_eq!(
            (home.address.as_str(), home.dir.as_path()),
            ("127.0.0.1:7002", Path::new("/srv/more"))
        );
        assert_eq!(DataDir::of(&words("redis-server")).address, "127.0.0.1:6379");
        assert_eq!(
            home.allow_full_sync_settings()[1],
            ("repl-diskless-sync-delay", "7".to_owned())
        );
        assert_eq!(home.membership(), None);
        assert!(
            !home.is_unjoined(),
            "a server without a cluster has replicas like any other"
        );
        assert!(DataDir::of(&words("redis-server --cluster-enabled yes --dir /none")).is_unjoined());
        assert!(!home.has_data());
        fs::remove_dir_all(&dir_path).unwrap();
    }
}
