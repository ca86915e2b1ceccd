//! What a server that does not run has on its disk.

mod checkpoint;
mod content;
mod damage;
mod log;
mod quarantine;
mod tail;
mod users;

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use quorate_model::UnixMillis;
use quorate_model::redis::{NodeId, NodeLine, Nodes};

use crate::parse::{following, readdressed, stored};

pub use checkpoint::{Checkpoint, Checkpoints};
use content::has_keys;
pub use log::LogEnd;
pub use quarantine::Divergence;

/// Files that settings include, one in the other.
const INCLUDES_MAX: usize = 8;

/// A server's settings, as far as they say where things are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Home {
    /// `host:port` where it will answer.
    pub address: String,
    dir: PathBuf,
    /// Names in `dir`: of the cluster's state, the snapshot, and the log's folder.
    state: String,
    snapshot: String,
    log: String,
    /// The name of the log itself, if it keeps one (`appendonly`).
    log_name: Option<String>,
    clustered: bool,
    /// Whether `address` takes encrypted connections.
    encrypted: bool,
    /// The file of its certificate.
    certificate: Option<String>,
    /// The configuration file, its includes and the `aclfile`.
    config_files: Vec<PathBuf>,
    /// Of [`COPIES`].
    copies: [String; COPIES.len()],
}

/// The settings that say when a new replica gets its first copy, their defaults, and what they are while none gets any.
const COPIES: [(&str, &str, &str); 3] = [
    ("repl-diskless-sync", "yes", "yes"),
    ("repl-diskless-sync-delay", "5", "2000000000"),
    ("repl-diskless-sync-max-replicas", "0", "0"),
];

impl Home {
    /// From a command line: the program, its configuration file if there is one, and `--setting value …`.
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
        let text = |name: &str, usual: &str| last(name).unwrap_or_else(|| usual.to_owned());
        let is_on = |name: &str| last(name).is_some_and(|value| value.eq_ignore_ascii_case("yes"));
        let host = text("bind", "127.0.0.1");
        let host = match host.trim_start_matches('-') {
            "*" | "0.0.0.0" | "::" | "" => "127.0.0.1",
            host => host,
        };
        // With both, the encrypted one is for everybody else.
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
            state: text("cluster-config-file", "nodes.conf"),
            snapshot: text("dbfilename", "dump.rdb"),
            log: text("appenddirname", "appendonlydir"),
            log_name: is_on("appendonly").then(|| text("appendfilename", "appendonly.aof")),
            clustered: is_on("cluster-enabled"),
            copies: COPIES.map(|(name, usual, _)| text(name, usual)),
        }
    }

    /// The folder of its files.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Whether it will be in a cluster and knows none: it is new there, or has lost its disk.
    #[must_use]
    pub fn is_newcomer(&self) -> bool {
        self.clustered && self.cluster().is_none_or(|(_, others)| others.is_empty())
    }

    /// Further arguments with which it starts and lets replicas wait for their first copy, which would delete what they have.
    pub fn without_copies() -> impl Iterator<Item = String> {
        let words = COPIES
            .into_iter()
            .map(|(name, _, held)| [format!("--{name}"), held.to_owned()]);
        words.flatten()
    }

    /// The settings with which it lets them have it.
    #[must_use]
    pub fn with_copies(&self) -> Vec<(&'static str, String)> {
        let names = COPIES.iter().map(|(name, ..)| *name);
        names.zip(self.copies.iter().cloned()).collect()
    }

    /// Its certificate as the file has it now, and the setting that makes the running server take it up. None without TLS.
    #[must_use]
    pub fn certificate(&self) -> Option<(Vec<u8>, (&'static str, String))> {
        let file = self.certificate.clone()?;
        Some((fs::read(self.dir.join(&file)).ok()?, (CERTIFICATE, file)))
    }

    /// What it knew of the cluster when it stopped: its own name and role, and where the others are. None if it never was in one.
    #[must_use]
    pub fn cluster(&self) -> Option<(NodeLine, Vec<String>)> {
        let nodes = self.nodes()?;
        let own = nodes.values().find(|line| line.myself)?.clone();
        let others = nodes.into_values().filter(|line| !line.myself);
        Some((own, others.filter_map(|line| line.address).collect()))
    }

    /// All of its `nodes.conf`.
    #[must_use]
    pub fn nodes(&self) -> Option<Nodes> {
        let text = fs::read_to_string(self.dir.join(&self.state)).ok()?;
        stored(&text, &self.address, self.encrypted).ok()
    }

    /// Lets it start as a replica of the master that has taken its place. As a master it would claim its old slots for a moment, and up to Redis 7.0
    /// others may believe it and delete their keys.
    ///
    /// # Errors
    /// The file cannot be read or replaced.
    pub fn follow(&self, leader: &NodeId) -> io::Result<()> {
        let file = self.dir.join(&self.state);
        let text = fs::read_to_string(&file)?;
        let Some(text) = following(&text, leader) else {
            return Ok(());
        };
        self.replace(&self.state, &text)
    }

    /// Lets it start with the addresses and bus ports that these nodes have now.
    ///
    /// # Errors
    /// The file cannot be read or replaced.
    pub fn readdress(&self, moved: &[&NodeLine]) -> io::Result<()> {
        let text = fs::read_to_string(self.dir.join(&self.state))?;
        self.replace(&self.state, &readdressed(&text, moved, self.encrypted))
    }

    /// Replaces a file whole, or not at all.
    fn replace(&self, name: &str, text: &str) -> io::Result<()> {
        quorate_fs::replace(&self.dir.join(name), text.as_bytes(), quorate_fs::Options::DEFAULT)
    }

    /// Notes for the next start that its replicas lacked something when it ended: it goes on itself then.
    /// `is_complete`: it shut down with all of its data on disk.
    ///
    /// # Errors
    /// The note cannot be written.
    pub fn note_ahead(&self, is_complete: bool) -> io::Result<()> {
        fs::write(self.dir.join(AHEAD), if is_complete { COMPLETE } else { "" })
    }

    /// Whether that was noted with `is_complete`.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        fs::read_to_string(self.dir.join(AHEAD)).is_ok_and(|text| text == COMPLETE)
    }

    /// Whether that was noted.
    #[must_use]
    pub fn is_ahead(&self) -> bool {
        self.dir.join(AHEAD).exists()
    }

    /// Forgets it, once the server runs again.
    pub fn forget_ahead(&self) {
        let _there_is_rarely_one = fs::remove_file(self.dir.join(AHEAD));
    }

    /// Whether a server that has ended in order by `now` has left all of its data: it keeps a log, or has just written its snapshot.
    #[must_use]
    pub fn has_saved(&self, now: UnixMillis) -> bool {
        let written = fs::metadata(self.dir.join(&self.snapshot)).and_then(|it| it.modified());
        let recently = UNIX_EPOCH + Duration::from_millis(now.0).saturating_sub(SAVED_WITHIN);
        self.log_name.is_some() || written.is_ok_and(|written| written >= recently)
    }

    /// Whether it would load any data. With a log it never loads its snapshot, which every former replica has.
    #[must_use]
    pub fn has_data(&self) -> bool {
        let Some(name) = &self.log_name else {
            return has_keys(&self.dir.join(&self.snapshot));
        };
        // Up to Redis 6 a log was one file.
        self.log_paths().iter().any(|file| has_keys(file)) || has_keys(&self.dir.join(name))
    }
}

/// Setting it, even to what it is, makes a server read all its TLS files again.
const CERTIFICATE: &str = "tls-cert-file";
/// A note beside the data.
const AHEAD: &str = "quorate-ahead";
const COMPLETE: &str = "complete";
/// From the last write to a snapshot at a shutdown, over its sync, to the end of the process.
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
    fn the_last_setting_counts_wherever_it_stands() {
        let folder = std::env::temp_dir().join(format!("quorate-home-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let (file, more) = (folder.join("redis.conf"), folder.join("more.conf"));
        fs::write(&more, "port 7001\ndir \"/srv/more\"\nrepl-diskless-sync-delay 7\n").unwrap();
        fs::write(
            &file,
            format!("# port 1\nport 7000\ninclude {}\nbind * -::*\n", more.display()),
        )
        .unwrap();
        let home = Home::of(&words(&format!("redis-server {} --port 7002", file.display())));
        assert_eq!(
            (home.address.as_str(), home.dir.as_path()),
            ("127.0.0.1:7002", Path::new("/srv/more"))
        );
        assert_eq!(Home::of(&words("redis-server")).address, "127.0.0.1:6379");
        assert_eq!(home.with_copies()[1], ("repl-diskless-sync-delay", "7".to_owned()));
        assert_eq!(home.cluster(), None);
        assert!(
            !home.is_newcomer(),
            "a server without a cluster has replicas like any other"
        );
        assert!(Home::of(&words("redis-server --cluster-enabled yes --dir /none")).is_newcomer());
        assert!(!home.has_data());
        fs::remove_dir_all(&folder).unwrap();
    }
}
