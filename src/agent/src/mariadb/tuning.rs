//! Merges the server's settings. In order of precedence: what the guarantees require, `server.sizes`, `server.include`, the defaults.

use std::path::Path;
use std::time::Duration;

use quorate_mariadb::Layout;
use quorate_mariadb::binaries::Binaries;
use quorate_mariadb::config::{Include, IncludeError, ServerConfig, Tuning};
use quorate_mariadb::contract;
use quorate_mariadb::install::lacks_time_zone;

use crate::mariadb::config::{Config, Sizes};
use crate::mariadb::server::sizes::memory_mib;

const MIB: u64 = 1 << 20;
const DAY_SECONDS: u64 = 24 * 3600;
/// Memory that the server and the agent need besides the buffer pool.
const OVERHEAD_MIB: u64 = 128;
/// Options that add to a list, so that the user's value and the agent's both apply.
const ADDITIVE: [&str; 2] = ["plugin_load_add", "replicate_ignore_table"];
/// Options that break a guarantee, and that no later line undoes.
const BINLOG_FILTERS: [&str; 2] = ["binlog_do_db", "binlog_ignore_db"];

/// Returns a message for each value in `server.include` that does not take effect or breaks a guarantee.
///
/// # Errors
/// The server would ignore the whole file, or not start with it.
pub async fn check_include(config: &Config) -> Result<Vec<String>, IncludeError> {
    let installed = || Binaries::discover().map_or_else(|_| "mariadbd".into(), |found| found.server);
    let mariadbd = config.server.mariadbd.clone().unwrap_or_else(installed);
    apply_include(config, &mariadbd, &mut server_config(config)).await
}

/// The server's configuration before `server.include` is read.
pub(crate) fn server_config(config: &Config) -> ServerConfig {
    let server = &config.server;
    let mut layout = Layout::below(&server.home);
    if let Some(socket) = &server.socket {
        layout = layout.with_socket(socket);
    }
    ServerConfig {
        layout,
        server_id: server.server_id,
        report_host: config.node.clone(),
        tuning: Merge::new(&Include::default()).sizes(&server.sizes, None),
        include: server.include.clone(),
        init_sql: String::new(),
    }
}

/// Merges `server.include` into `server`, and returns the conflicts.
pub(crate) async fn apply_include(
    config: &Config,
    mariadbd: &Path,
    server: &mut ServerConfig,
) -> Result<Vec<String>, IncludeError> {
    let Some(file) = &config.server.include else {
        return Ok(Vec::new());
    };
    let include = Include::read(mariadbd, &config.server.home, file).await?;
    if include.is_empty() {
        return Ok(vec![format!(
            "`{}` has no options for this server. Put them under [mariadbd]",
            file.display()
        )]);
    }
    let mut merge = Merge::new(&include);
    server.tuning = merge.sizes(&config.server.sizes, memory_mib());
    for (name, _) in server.defaults() {
        let Some(value) = include.get(name) else { continue };
        if name == "tmpdir" && !include.has_writable_tmpdir() {
            merge.ignored(name, value, "it is not a writable directory. Create it");
        } else if name == "character_set_server" && !include.has_valid_character_set(mariadbd).await {
            merge.ignored(
                name,
                value,
                "it is unknown or does not match collation_server. See SHOW COLLATION",
            );
        } else {
            server.tuning.overridden.push(name);
        }
    }
    merge.required(server);
    let (connections, limit) = (server.tuning.connections_max, config.door.connections_max);
    if include.get("max_connections").is_some() && connections > limit {
        merge.conflicts.push(format!(
            "max_connections is {connections}, but door.connections_max admits only {limit}. Raise that too"
        ));
    }
    match include.get("default_time_zone") {
        Some(zone) if lacks_time_zone(&server.layout.datadir(), zone) => Err(IncludeError::TimeZone(zone.to_owned())),
        _ => Ok(merge.conflicts),
    }
}

/// Chooses values, and collects the user's values that lose.
struct Merge<'a> {
    include: &'a Include,
    conflicts: Vec<String>,
}

impl<'a> Merge<'a> {
    const fn new(include: &'a Include) -> Self {
        Self {
            include,
            conflicts: Vec::new(),
        }
    }

    fn ignored(&mut self, name: &str, value: &str, why: &str) {
        self.conflicts.push(format!("`{name} = {value}` is ignored: {why}"));
    }

    fn sizes(&mut self, sizes: &Sizes, memory_mib: Option<u64>) -> Tuning {
        // The defaults are small enough for three servers on a laptop.
        let default = Tuning::lab();
        let narrow = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
        let mib = |bytes: u64| narrow(bytes.div_ceil(MIB));
        let mut pool = self
            .size(
                &["innodb_buffer_pool_size"],
                "buffer_pool_mib",
                sizes.buffer_pool_mib,
                MIB,
            )
            .map(mib);
        if let (None, Some(wanted), Some(limit)) = (sizes.buffer_pool_mib, pool, memory_mib)
            && u64::from(wanted) + OVERHEAD_MIB > limit
        {
            let why = format!(
                "it does not fit the memory limit of {limit} MiB, so the pool has {} MiB. Use about half of the limit",
                default.buffer_pool_mib
            );
            self.ignored("innodb_buffer_pool_size", &format!("{wanted}M"), &why);
            pool = None;
        }
        let redo_log = self.size(&["innodb_log_file_size"], "redo_log_mib", sizes.redo_log_mib, MIB);
        let connections = self.size(&["max_connections"], "connections_max", sizes.connections_max, 1);
        let binlog = self.size(&["max_binlog_size"], "binlog_mib", sizes.binlog_mib, MIB);
        let expiry = ["binlog_expire_logs_seconds", "expire_logs_days"];
        let retention = self.size(&expiry, "binlog_days", sizes.binlog_days, DAY_SECONDS);
        Tuning {
            buffer_pool_mib: pool.unwrap_or(default.buffer_pool_mib),
            redo_log_mib: redo_log.map_or(default.redo_log_mib, mib),
            connections_max: connections.map_or(default.connections_max, narrow),
            binlog_mib: binlog.map_or(default.binlog_mib, mib),
            binlog_retention: retention.map_or(default.binlog_retention, Duration::from_secs),
            overridden: Vec::new(),
        }
    }

    /// One size in the server's unit, of which `field` counts multiples of `unit`.
    fn size(&mut self, options: &[&str], field: &str, explicit: Option<u32>, unit: u64) -> Option<u64> {
        let scaled = explicit.map(|number| u64::from(number) * unit);
        let Some((name, value)) = self.include.last_of(options) else {
            return scaled;
        };
        let included = if name == "expire_logs_days" {
            days_in_seconds(value)
        } else {
            number(value)
        };
        match explicit {
            Some(explicit) if included != scaled => {
                self.ignored(
                    name,
                    value,
                    &format!("server.sizes.{field} is {explicit}. Remove one of the two"),
                );
            }
            None if included.is_none() => self.ignored(name, value, "write a whole number, optionally with K, M or G"),
            _ => {}
        }
        scaled.or(included)
    }

    fn required(&mut self, server: &ServerConfig) {
        let include = self.include;
        let differing = |name: &str, required: &str| {
            let value = include.get(name).filter(|_| !ADDITIVE.contains(&name));
            value.filter(|value| canonical(value) != canonical(required))
        };
        for name in BINLOG_FILTERS.into_iter().filter(|name| include.get(name).is_some()) {
            self.conflicts.push(format!(
                "`{name}` keeps writes from the replicas, so a failover loses them. The agent cannot override it. Remove the line"
            ));
        }
        for (name, required) in server.managed() {
            if let Some(value) = differing(name, &required) {
                let why =
                    format!("the agent manages this option, and starts the server with `{required}`. Remove the line");
                self.ignored(name, value, &why);
            }
        }
        for rule in contract::boot_rules() {
            let Some(value) = differing(rule.variable, rule.value) else {
                continue;
            };
            let why = match (rule.variable, value) {
                ("log_bin", "binlog") => continue,
                ("log_bin", name) if name != "OFF" => "the binlog is always `binlog` in the data directory".to_owned(),
                _ => format!(
                    "the server must start with `{}`, otherwise {}",
                    rule.value, rule.consequence
                ),
            };
            self.ignored(rule.variable, value, &format!("{why}. Remove the line"));
        }
    }
}

fn canonical(value: &str) -> String {
    match value.to_ascii_uppercase().as_str() {
        "ON" | "TRUE" => "1",
        "OFF" | "FALSE" => "0",
        other => other,
    }
    .to_owned()
}

/// Like the server, reads only the first letter of a suffix: `256MB` is `256M`.
fn number(value: &str) -> Option<u64> {
    let (digits, suffix) = value.split_at(value.find(|c: char| !c.is_ascii_digit()).unwrap_or(value.len()));
    let power = match suffix.chars().next() {
        Some(letter) => "KMGTPE".find(letter.to_ascii_uppercase())? + 1,
        None => 0,
    };
    digits.parse::<u64>().ok()?.checked_mul(1 << (10 * power))
}

fn days_in_seconds(value: &str) -> Option<u64> {
    let seconds = value.parse::<f64>().ok()? * DAY_SECONDS as f64;
    Duration::try_from_secs_f64(seconds).ok().map(|span| span.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(options: &str, sizes: &Sizes) -> (Tuning, Vec<String>) {
        let include = Include::parse(&format!("heading:\n{options} \n"));
        let mut merge = Merge::new(&include);
        (merge.sizes(sizes, Some(1024)), merge.conflicts)
    }

    #[test]
    fn the_last_spelling_of_an_option_wins() {
        let options = "--max_connections=7 --loose-MAX-connections=2k --innodb-buffer-pool-size=256MB \
                       --binlog_expire_logs_seconds=5 --expire_logs_days=0.5";
        let expected = Tuning {
            connections_max: 2048,
            buffer_pool_mib: 256,
            binlog_retention: Duration::from_secs(12 * 3600),
            ..Tuning::lab()
        };
        assert_eq!(merged(options, &Sizes::default()), (expected, Vec::new()));
    }

    #[test]
    fn a_value_that_cannot_apply_is_reported_and_not_used() {
        let sizes = Sizes {
            connections_max: Some(500),
            ..Sizes::default()
        };
        for (option, cause) in [
            ("--max_connections=2000", "server.sizes.connections_max is 500"),
            ("--innodb_buffer_pool_size=1G", "memory limit of 1024 MiB"),
            ("--innodb_log_file_size=1.5G", "whole number"),
        ] {
            let (tuning, conflicts) = merged(option, &sizes);
            assert_eq!(tuning, Tuning::lab());
            assert!(
                matches!(&conflicts[..], [only] if only.contains(cause)),
                "{conflicts:?}"
            );
        }
    }
}
