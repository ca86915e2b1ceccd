//! A Redis Cluster of masters only.

use std::process::Command;

use anyhow::{Context as _, Result};
use quorate_model::redis::SLOTS;
use tempfile::TempDir;

use super::{Connection, until};
use crate::bench::beside::{Running, start};
use crate::free_port;

/// Masters with equal shares of the slots, in their order. They are killed on drop.
#[derive(Debug)]
pub struct Masters {
    /// `host:port` of each.
    pub addresses: Vec<String>,
    _running: Vec<(Running, TempDir)>,
}

impl Masters {
    /// Starts `count` masters with further `settings`, and returns when all of them serve.
    ///
    /// # Errors
    /// If they do not.
    pub fn start(count: u16, settings: &[&str]) -> Result<Self> {
        let (mut addresses, mut running) = (Vec::<String>::new(), Vec::new());
        for nth in 0..count {
            let folder = tempfile::Builder::new().prefix("quorate-redis-").tempdir()?;
            let (port, bus) = (free_port()?, free_port()?);
            let mut command = Command::new("setpriv");
            command.args([
                "--pdeathsig",
                "KILL",
                "redis-server",
                "--save",
                "",
                "--bind",
                "127.0.0.1",
            ]);
            command.args(["--port", &port.to_string(), "--cluster-port", &bus.to_string()]);
            command.args(["--cluster-enabled", "yes", "--cluster-require-full-coverage", "no"]);
            command.args(settings);
            running.push((start(command, folder.path(), port)?, folder));
            let address = format!("127.0.0.1:{port}");
            let mut master = Connection::open(&address)?;
            let [first, end] = [nth, nth + 1].map(|nth| u32::from(SLOTS) * u32::from(nth) / u32::from(count));
            master.must(&format!("CLUSTER ADDSLOTSRANGE {first} {}", end - 1), "OK")?;
            master.must(&format!("CLUSTER SET-CONFIG-EPOCH {}", nth + 1), "OK")?;
            for other in &addresses {
                Connection::open(other)?.must(&format!("CLUSTER MEET 127.0.0.1 {port} {bus}"), "OK")?;
            }
            addresses.push(address);
        }
        for address in &addresses {
            let mut master = Connection::open(address)?;
            until("a whole cluster", || {
                let info = master.call("CLUSTER INFO")?;
                Ok(info.contains("cluster_state:ok") && info.contains(&format!("cluster_slots_ok:{SLOTS}")))
            })?;
        }
        Ok(Self {
            addresses,
            _running: running,
        })
    }

    /// A connection to one of them.
    ///
    /// # Errors
    /// If there is no such master.
    pub fn open(&self, nth: usize) -> Result<Connection> {
        Connection::open(self.addresses.get(nth).context("no such master")?)
    }
}
