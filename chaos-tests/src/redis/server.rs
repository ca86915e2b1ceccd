//! One Redis server.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal};

use crate::process::{Process, port};
use crate::signals::send_signal;
use crate::standalone::Connection;
use crate::wait::until;

/// The default of `tcp-backlog`.
const BACKLOG: u32 = 511;
/// On loopback a SYN is answered within the call, or was dropped.
const SYN_MAX: Duration = Duration::from_millis(20);

/// A server with its folder, running or not.
#[derive(Debug)]
pub struct Server {
    /// Its node id, from its first start.
    pub id: String,
    /// The address of its machine.
    pub host: String,
    /// For clients.
    pub port: u16,
    /// The port that it has after [`Server::change_port`].
    pub(super) next_port: u16,
    /// Where its bus listens, and the port of a relay before that.
    pub(super) bus: u16,
    pub(super) relay: Option<u16>,
    /// Its files.
    pub folder: PathBuf,
    /// Arguments before its command line at the next start, such as those of `unshare`.
    pub wrapper: Vec<PathBuf>,
    /// Arguments after it.
    pub arguments: Vec<String>,
    /// Further options of `quorate redis serve`.
    pub agent_arguments: Vec<String>,
    /// The addresses at which its agent finds the other nodes.
    pub(super) nodes: Vec<String>,
    node_timeout_ms: u32,
    /// The binary of its agent, if it has one.
    agent: Option<PathBuf>,
    process: Option<Process>,
    pid: Option<Pid>,
}

impl Server {
    pub(super) fn new(folder: PathBuf, machine: u8, node_timeout_ms: u32, agent: Option<&Path>) -> Result<Self> {
        let host = format!("127.0.0.{}", machine + 2);
        fs::create_dir_all(&folder)?;
        let mut server = Self {
            id: String::new(),
            port: port(&host)?,
            next_port: port(&host)?,
            bus: port(&host)?,
            relay: None,
            host,
            folder,
            wrapper: Vec::new(),
            arguments: Vec::new(),
            agent_arguments: Vec::new(),
            nodes: Vec::new(),
            node_timeout_ms,
            agent: agent.map(Path::to_owned),
            process: None,
            pid: None,
        };
        server.start()?;
        server.id = server.call("CLUSTER MYID")?;
        Ok(server)
    }

    /// `host:port` for clients.
    #[must_use]
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Whether it was started and not killed.
    #[must_use]
    pub const fn runs(&self) -> bool {
        self.process.is_some()
    }

    /// Starts it, and returns when it answers.
    ///
    /// # Errors
    /// If it does not.
    pub fn start(&mut self) -> Result<()> {
        self.launch()?;
        until("a server's start", || Ok(self.call("PING")? == "PONG"))?;
        self.pid = Pid::from_raw(self.info("process_id")?.parse()?);
        Ok(())
    }

    /// Starts it, or its agent, which may delay the server's start.
    ///
    /// # Errors
    /// If there is no such program.
    pub fn launch(&mut self) -> Result<()> {
        let Self {
            host,
            port,
            bus,
            node_timeout_ms,
            ..
        } = &self;
        let (folder, announced) = (self.folder.display(), self.relay.unwrap_or(*bus));
        // An agent connects to the first address. As on a generated site, that is not the one that the server announces.
        let local = host.replacen("127.0.0.", "127.0.1.", 1);
        let settings = format!(
            "bind {local} {host}\nbind-source-addr {host}\nport {port}\ncluster-port {bus}\ncluster-announce-ip {host}\n\
             cluster-announce-bus-port {announced}\ndir \"{folder}\"\nsave \"\"\nappendonly yes\ncluster-enabled yes\n\
             cluster-node-timeout {node_timeout_ms}\ncluster-require-full-coverage no\nrepl-diskless-sync-delay 0\n\
             protected-mode no\nenable-debug-command yes\n"
        );
        let file = self.folder.join("redis.conf");
        fs::write(&file, settings)?;
        let agent = self.agent.iter().flat_map(|program| {
            let words = ["redis", "serve", "--fence-writes"].map(PathBuf::from);
            let nodes = self.nodes.iter().map(|node| format!("--nodes={node}").into());
            [program.clone()]
                .into_iter()
                .chain(words)
                .chain(nodes)
                .chain(self.agent_arguments.iter().map(PathBuf::from))
                .chain(["--".into()])
        });
        let command = self
            .wrapper
            .iter()
            .cloned()
            .chain(agent)
            .chain(["redis-server".into(), file])
            .chain(self.arguments.iter().map(PathBuf::from));
        self.process = Some(Process::start(command, &self.folder.with_extension("log"))?);
        Ok(())
    }

    /// Sends SIGKILL, to its agent first. Returns when it is gone.
    ///
    /// # Errors
    /// If it stays.
    pub fn kill(&mut self) -> Result<()> {
        (self.process, self.pid) = (None, None);
        until("a server's exit", || Ok(TcpStream::connect(self.address()).is_err()))
    }

    /// Gives a server that does not run other ports. A second call brings the first client port back.
    ///
    /// # Errors
    /// If no port is free.
    pub fn change_port(&mut self) -> Result<()> {
        std::mem::swap(&mut self.port, &mut self.next_port);
        self.bus = port(&self.host)?;
        Ok(())
    }

    /// The server's own process, not its agent's.
    ///
    /// # Errors
    /// If it does not run.
    pub fn pid(&self) -> Result<Pid> {
        self.pid.context("the server does not run")
    }

    /// Sends it a signal.
    ///
    /// # Errors
    /// If it does not run.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        send_signal(self.pid()?, signal)
    }

    /// Sends its agent SIGTERM for a graceful stop, as systemd or Kubernetes do.
    ///
    /// # Errors
    /// If it does not run.
    pub fn terminate(&self) -> Result<()> {
        send_signal(self.agent_pid()?, Signal::TERM)
    }

    /// Whether the agent, or the server if it has none, has exited.
    ///
    /// # Errors
    /// If it was not started.
    pub fn has_ended(&mut self) -> Result<bool> {
        self.process.as_mut().context("the server was not started")?.has_ended()
    }

    /// Simulates a machine without power: the server and its agent go silent, and new connections get no response.
    ///
    /// # Errors
    /// If it does not run under an agent.
    pub fn cut_power(&self) -> Result<()> {
        send_signal(self.agent_pid()?, Signal::STOP)?;
        self.signal(Signal::STOP)?;
        // The kernel drops each SYN once the queue of connections is full. That needs no privilege.
        let address = self.address().parse()?;
        let is_full = (0..=2 * BACKLOG).any(|_| TcpStream::connect_timeout(&address, SYN_MAX).is_err());
        ensure!(is_full, "{address} still takes connections");
        Ok(())
    }

    fn agent_pid(&self) -> Result<Pid> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid()?.as_raw_nonzero()))?;
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"));
        let parent = parent.and_then(|pid| Pid::from_raw(pid.trim().parse().ok()?));
        let parent = parent.filter(|_| self.agent.is_some());
        parent.context("the server has no agent")
    }

    /// See [`call`].
    ///
    /// # Errors
    /// As there.
    pub fn call(&self, command: &str) -> Result<String> {
        call(&self.address(), command)
    }

    /// Starts its handshake with another node.
    ///
    /// # Errors
    /// If it does not answer.
    pub fn meet(&self, other: &Self) -> Result<()> {
        let bus = other.relay.unwrap_or(other.bus);
        self.call(&format!("CLUSTER MEET {} {} {bus}", other.host, other.port))
            .map(drop)
    }

    /// A field of `INFO`.
    ///
    /// # Errors
    /// If it does not answer, or has no such field.
    pub fn info(&self, field: &str) -> Result<String> {
        let info = self.call("INFO")?;
        let value = info
            .lines()
            .find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        Ok(value.with_context(|| format!("no {field} in INFO"))?.to_owned())
    }

    /// Whether it reports the master role.
    ///
    /// # Errors
    /// If it does not respond.
    pub fn leads(&self) -> Result<bool> {
        Ok(self.info("role")? == "master")
    }

    /// Whether it has finished its full sync from `master`, and its replication link is up.
    ///
    /// # Errors
    /// If it does not answer.
    pub fn follows(&self, master: &Self) -> Result<bool> {
        let expected = format!("slave {} {} connected ", master.host, master.port);
        Ok(self.call("ROLE")?.starts_with(&expected))
    }
}

/// Sends one command over a new connection. Spaces separate its arguments, and the elements of the reply.
///
/// # Errors
/// If there is no reply, or it is an error.
pub fn call(address: &str, command: &str) -> Result<String> {
    send(&mut Connection::open(address)?, command).with_context(|| format!("`{command:.80}` at {address}"))
}

/// The same over an open connection.
pub(super) fn send(connection: &mut Connection, command: &str) -> Result<String> {
    let reply = connection.call(command)?;
    ensure!(!reply.starts_with('-'), "{reply}");
    Ok(reply)
}

/// Waits until a server's AOF has every command that it has executed. With `everysec` even the write waits for up to
/// two seconds behind a slow sync.
///
/// # Errors
/// If it does not get there.
pub fn persisted(address: &str) -> Result<()> {
    let idle = [
        "aof_rewrite_in_progress:0",
        "aof_rewrite_scheduled:0",
        "aof_buffer_length:0",
    ];
    until("a flushed AOF", || {
        let info = call(address, "INFO persistence")?;
        Ok(idle.iter().all(|field| info.contains(field)))
    })
}
