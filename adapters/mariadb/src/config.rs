//! Renders the server's configuration file: the contract, the boot gate and the tuning.
//!
//! The file is the whole configuration (`--defaults-file`). The operator's file is included *before* the generated
//! options, so that it can tune the server but not weaken the contract.

mod include;

use std::fmt::Write as _;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use crate::contract;
use crate::layout::{Layout, RELAY_LOG};

pub use include::{Include, IncludeError};

/// Sizes and limits on which no guarantee depends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tuning {
    /// `innodb_buffer_pool_size`, in MiB.
    pub buffer_pool_mib: u32,
    /// `innodb_log_file_size`, in MiB.
    pub redo_log_mib: u32,
    /// `max_connections`.
    pub connections_max: u32,
    /// `max_binlog_size` in MiB: also bounds what a boot and a salvage have to read.
    pub binlog_mib: u32,
    /// How long binlogs are retained for disconnected replicas.
    pub binlog_retention: Duration,
    /// Those of [`ServerConfig::defaults`] that the included file replaces.
    pub overridden: Vec<&'static str>,
}

impl Tuning {
    /// Small enough for three servers on a laptop.
    #[must_use]
    pub const fn lab() -> Self {
        Self {
            buffer_pool_mib: 48,
            redo_log_mib: 32,
            connections_max: 500,
            binlog_mib: 64,
            binlog_retention: Duration::from_secs(7 * 24 * 3600),
            overridden: Vec::new(),
        }
    }
}

/// Everything the file depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerConfig {
    /// Where the server's files are.
    pub layout: Layout,
    /// From the data directory's identity.
    pub server_id: u32,
    /// The node's name in `SHOW SLAVE HOSTS`.
    pub report_host: String,
    /// Sizes and limits.
    pub tuning: Tuning,
    /// The operator's option file, which is read before the generated options.
    pub include: Option<PathBuf>,
    /// The SQL for `init_file`, from [`crate::install::init_file_sql`].
    pub init_sql: String,
}

impl ServerConfig {
    /// The file's text.
    #[must_use]
    pub fn render(&self) -> String {
        let mut text =
            String::from("# Written by the agent at every start. Changes are overwritten and found by the doctor.\n");
        let defaults = self.defaults().into_iter();
        let (overridden, defaults): (Vec<_>, Vec<_>) =
            defaults.partition(|(name, _)| self.tuning.overridden.contains(name));
        // The last value of an option counts. These still apply if the included file disappears.
        text.push_str("[mariadbd]\n");
        for (name, value) in overridden {
            let _infallible = writeln!(text, "{name} = {value}");
        }
        if let Some(include) = &self.include {
            let _infallible = writeln!(text, "!include {}", include.display());
        }
        text.push_str("[mariadbd]\n");
        for (name, value) in [defaults, self.sizes(), self.managed()].concat() {
            let _infallible = writeln!(text, "{name} = {value}");
        }
        text.push_str("# The contract: see the doctor's findings for what each line guarantees.\n");
        for rule in contract::boot_rules() {
            // `log_bin` takes a base name in a file and shows a boolean as a variable.
            let value = if rule.variable == "log_bin" {
                "binlog"
            } else {
                rule.value
            };
            let _infallible = writeln!(text, "{} = {value}", rule.variable);
        }
        text
    }

    /// Writes the configuration file and the `init_file` to their paths in the layout.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write(&self) -> io::Result<()> {
        self.write_files(&self.render())
    }

    /// Like [`ServerConfig::write`], but crash recovery truncates nothing at this start. Use it only if other nodes are
    /// known to have the whole binlog ([`crate::tail`]).
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write_keeping_binlog(&self) -> io::Result<()> {
        let text = self.render() + "# Others hold everything that is in the binlog.\ninit_rpl_role = MASTER\n";
        self.write_files(&text)
    }

    fn write_files(&self, text: &str) -> io::Result<()> {
        quorate_fs::replace(
            &self.layout.init_file(),
            self.init_sql.as_bytes(),
            quorate_fs::Options::PRIVATE,
        )?;
        quorate_fs::replace(
            &self.layout.config_file(),
            text.as_bytes(),
            quorate_fs::Options::mode(0o640),
        )
    }

    /// Options other than sizes that the included file may replace.
    #[must_use]
    pub fn defaults(&self) -> Vec<(&'static str, String)> {
        let text = str::to_owned;
        vec![
            // Not the shared temporary folder: every starting server deletes the temporary tables it finds there.
            ("tmpdir", self.layout.datadir().display().to_string()),
            ("performance_schema", text("OFF")),
            ("character_set_server", text("utf8mb4")),
            ("feedback", text("OFF")),
            // Otherwise only SUPER may create triggers and functions. The check protects replication by statement.
            ("log_bin_trust_function_creators", text("ON")),
        ]
    }

    fn sizes(&self) -> Vec<(&'static str, String)> {
        let tuning = &self.tuning;
        vec![
            ("max_binlog_size", format!("{}M", tuning.binlog_mib)),
            (
                "binlog_expire_logs_seconds",
                tuning.binlog_retention.as_secs().to_string(),
            ),
            ("max_connections", tuning.connections_max.to_string()),
            ("innodb_buffer_pool_size", format!("{}M", tuning.buffer_pool_mib)),
            ("innodb_log_file_size", format!("{}M", tuning.redo_log_mib)),
        ]
    }

    /// Options that the agent depends on, besides those of the contract.
    #[must_use]
    pub fn managed(&self) -> Vec<(&'static str, String)> {
        let path = |path: &std::path::Path| path.display().to_string();
        let text = str::to_owned;
        vec![
            ("datadir", path(&self.layout.datadir())),
            ("socket", path(self.layout.socket())),
            ("pid_file", path(&self.layout.pid_file())),
            ("log_error", path(&self.layout.error_log())),
            ("init_file", path(&self.layout.init_file())),
            ("server_id", self.server_id.to_string()),
            ("report_host", self.report_host.clone()),
            // The boot gate: crash recovery truncates unacknowledged transactions, and replication starts only on an
            // order.
            ("init_rpl_role", text("SLAVE")),
            ("skip_slave_start", text("1")),
            ("log_bin_index", text("binlog.index")),
            ("relay_log", text(RELAY_LOG)),
            ("relay_log_index", text("relay.index")),
            // The agent syncs the relay logs itself, once for many events, before it forwards an acknowledgement.
            ("sync_relay_log", text("0")),
            // A salvage needs a single applier. The agent raises the number when it starts replication.
            ("slave_parallel_threads", text("0")),
            // Only transactions of one group commit run in parallel, so none conflicts and has to be rolled back.
            ("slave_parallel_mode", text("conservative")),
            ("skip_name_resolve", text("1")),
            // Lets a router pass on the client's address. It applies only to the socket, which only the agent uses.
            ("proxy_protocol_networks", text("localhost")),
            // Identifies the sessions that block commits. The server also starts without the plugin.
            ("plugin_load_add", text("metadata_lock_info")),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> ServerConfig {
        ServerConfig {
            layout: Layout::below("/srv/m1"),
            server_id: 7,
            report_host: "m1".to_owned(),
            tuning: Tuning::lab(),
            include: Some(PathBuf::from("/etc/quorate/extra.cnf")),
            init_sql: String::new(),
        }
    }

    #[test]
    fn the_operators_file_comes_first_and_the_contract_last() {
        let text = config().render();
        let at = |needle: &str| {
            text.find(needle)
                .unwrap_or_else(|| panic!("{needle} missing in {text}"))
        };
        assert!(at("!include") < at("server_id = 7"));
        assert!(at("server_id = 7") < at("relay_log_recovery = OFF"));
        // An operator who sets it ON there would stop replication without an error.
        assert!(at("!include") < at("slave_compressed_protocol = OFF"));
    }

    #[test]
    fn the_boot_gate_is_closed() {
        let text = config().render();
        for line in [
            "init_rpl_role = SLAVE",
            "skip_slave_start = 1",
            "read_only = ON",
            "rpl_semi_sync_master_enabled = OFF",
            "event_scheduler = OFF",
            "skip_networking = ON",
        ] {
            assert!(text.lines().any(|l| l == line), "{line} missing in {text}");
        }
    }
}
