//! The policy for unlogged writes, and the flag file that shows that a session made one.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use quorate_mariadb::Layout;
use quorate_model::{Finding, FindingCode, Severity};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;

/// The error text for a refused statement. It is used as a SQL literal, so it has no quotes.
pub(crate) const REFUSAL: &str = "Quorate refuses to disable replication for a session (sql_log_bin other than 1, or \
    gtid_domain_id=1000000000): its writes would be lost at the next change of primary. Remove the statement, or set \
    door.allow_unlogged_writes on the agents";

/// An empty file in the data directory, so that it survives restarts and moves into quarantine with the data.
const FLAG_FILE: &str = "quorate-unlogged-writes";

/// Whether clients may disable the binlog, and whether one has.
#[derive(Debug)]
pub(crate) struct UnloggedWrites {
    pub(crate) allowed: bool,
    /// Wakes the periodic health check after the first use.
    pub(crate) recorded: Notify,
    datadir: PathBuf,
}

impl UnloggedWrites {
    pub(super) fn new(layout: &Layout, allowed: bool) -> Self {
        Self {
            allowed,
            recorded: Notify::new(),
            datadir: layout.datadir(),
        }
    }

    /// Durably records that the data may differ from the binlog.
    pub(crate) async fn record(&self) -> io::Result<()> {
        if self.occurred() {
            return Ok(());
        }
        tracing::warn!("a client disabled the binlog for its session; its writes are not replicated");
        let datadir = self.datadir.clone();
        spawn_blocking(move || File::create(datadir.join(FLAG_FILE)).and_then(|_| File::open(datadir)?.sync_all()))
            .await??;
        self.recorded.notify_one();
        Ok(())
    }

    pub(crate) fn occurred(&self) -> bool {
        self.datadir.join(FLAG_FILE).exists()
    }

    pub(crate) fn finding(&self) -> Option<Finding> {
        let (code, severity, problem, remedy) = if self.occurred() {
            let remedy = format!(
                "repeat the writes on the primary with the binlog enabled, or discard them with `quorate rebuild`. If the nodes \
                 have the same data, delete {}",
                self.datadir.join(FLAG_FILE).display()
            );
            let problem = "a client disabled replication for its session (sql_log_bin=0) on this node";
            (FindingCode::BinlogBypassed, Severity::Critical, problem, remedy)
        } else if self.allowed {
            let problem = "door.allow_unlogged_writes lets clients set sql_log_bin=0";
            let remedy = "remove the setting and restart the agent".to_owned();
            (FindingCode::BinlogBypassAllowed, Severity::Notice, problem, remedy)
        } else {
            return None;
        };
        Some(Finding {
            code,
            severity,
            problem: problem.to_owned(),
            lost_guarantee: "writes of such a session exist on one node only and are lost at a change of primary"
                .to_owned(),
            remedy,
        })
    }
}
