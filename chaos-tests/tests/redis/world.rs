//! A Redis Cluster behind a router, and one server alone beside it.

use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quorate_chaos::free_port;
use quorate_chaos::lab::{Lab, Server, binary};
use quorate_chaos::signals::send_signal;
use quorate_chaos::wait::TimedOut;
use redis::{Parser, Value};
use rustix::process::{Pid, Signal};

/// Longest wait for an answer; far above what it takes, since machines are shared.
pub(crate) const ANSWER_MAX: Duration = Duration::from_secs(60);
/// For a server that may hang.
const SILENCE_MAX: Duration = Duration::from_millis(500);
/// The poll interval.
const POLL: Duration = Duration::from_millis(50);

/// What the tests share.
#[derive(Debug)]
pub(crate) struct World {
    lab: Lab,
    alone: Alone,
}

/// An empty server beside the cluster. Killed on drop, and when the test process exits.
#[derive(Debug)]
pub(crate) struct Alone {
    process: Child,
    pub(crate) address: String,
    _folder: tempfile::TempDir,
}

impl Alone {
    /// Starts one with further settings.
    pub(crate) fn start(settings: &[&str]) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("quorate-redis-").tempdir()?;
        let port = free_port()?.to_string();
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "redis-server", "--save", "", "--port", &port]);
        Ok(Self {
            process: command
                .args(settings)
                .current_dir(folder.path())
                .stdout(Stdio::null())
                .spawn()?,
            address: format!("127.0.0.1:{port}"),
            _folder: folder,
        })
    }
}

impl Drop for Alone {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Processes that go on when this is dropped.
#[derive(Debug)]
pub(crate) struct Hanging(Vec<Pid>);

impl Hanging {
    fn stop(pids: impl IntoIterator<Item = i32>) -> Self {
        let hanging = Self(pids.into_iter().filter_map(Pid::from_raw).collect());
        hanging.signal(Signal::STOP);
        hanging
    }

    pub(crate) fn signal(&self, signal: Signal) {
        for pid in &self.0 {
            // It may have been killed meanwhile.
            let _ = send_signal(*pid, signal);
        }
    }
}

impl Drop for Hanging {
    fn drop(&mut self) {
        self.signal(Signal::CONT);
    }
}

/// A client's connection, reply by reply.
pub(crate) struct Wire {
    stream: TcpStream,
    parser: Parser,
}

impl Wire {
    pub(crate) fn open(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address).with_context(|| format!("connecting to {address}"))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(ANSWER_MAX))?;
        Ok(Self {
            stream,
            parser: Parser::new(),
        })
    }

    /// Sends commands without waiting.
    pub(crate) fn send(&mut self, commands: &[Vec<Vec<u8>>]) -> Result<()> {
        use std::io::Write as _;
        let bytes: Vec<u8> = commands.iter().flat_map(|words| packed(words)).collect();
        self.stream.write_all(&bytes)?;
        Ok(())
    }

    /// Sends bytes that need not be a command.
    pub(crate) fn raw(&mut self, bytes: &[u8]) -> Result<()> {
        use std::io::Write as _;
        Ok(self.stream.write_all(bytes)?)
    }

    /// The next reply or message.
    pub(crate) fn next(&mut self) -> Result<Value> {
        Ok(self.parser.parse_value(&mut self.stream)?)
    }

    /// Sends one command, whose arguments are separated by spaces, and waits for its reply.
    pub(crate) fn call(&mut self, command: &str) -> Result<Value> {
        self.send(&[words(command)])?;
        self.next().with_context(|| format!("after `{command}`"))
    }

    /// As [`Wire::call`], but the reply must be this.
    pub(crate) fn must(&mut self, command: &str, expected: &Value) -> Result<()> {
        let found = self.call(command)?;
        ensure!(found == *expected, "`{command}`: {found:?}, not {expected:?}");
        Ok(())
    }
}

/// The arguments are separated by spaces.
pub(crate) fn words(command: &str) -> Vec<Vec<u8>> {
    command.split(' ').map(|word| word.as_bytes().to_vec()).collect()
}

fn packed(words: &[Vec<u8>]) -> Vec<u8> {
    let mut command = redis::Cmd::new();
    command.arg(words);
    command.get_packed_command()
}

/// A value of text.
pub(crate) fn text(value: &str) -> Value {
    Value::BulkString(value.as_bytes().to_vec())
}

impl World {
    pub(crate) fn up() -> Result<Self> {
        let lab = Lab::up_with(&binary()?, &["--redis", "6", "--restart-delay", "1s"])?;
        let alone = Alone::start(&[])?;
        let world = Self { lab, alone };
        world.answers(&world.alone)?;
        world.whole()?;
        Ok(world)
    }

    /// Waits until a server that was started serves.
    pub(crate) fn answers(&self, server: &Alone) -> Result<()> {
        self.until("an empty server", || {
            Ok(Wire::open(&server.address)?.call("PING").is_ok())
        })
    }

    /// Address of the server that is no cluster.
    pub(crate) fn alone(&self) -> &str {
        &self.alone.address
    }

    /// Address of the router, for data that counts.
    pub(crate) fn router(&self) -> Result<String> {
        self.lab.info()?.routers[0].redis.clone().context("no Redis in the lab")
    }

    /// Address of the router, for data that can be had again.
    pub(crate) fn cache(&self) -> Result<String> {
        self.lab.info()?.routers[0].cache.clone().context("no Redis in the lab")
    }

    /// Waits until every slot is served, each master has a replica that has everything, and the router knows.
    pub(crate) fn whole(&self) -> Result<()> {
        self.until("a whole cluster", || {
            let status = self.lab.run(&["--json", "status"])?.stdout;
            let status: serde_json::Value = serde_json::from_slice(&status)?;
            let redis = &status["redis"][0];
            let shards = redis["shards"].as_array().context("no shards")?;
            let full = |shard: &serde_json::Value| {
                shard["serves"] == true && shard["replicas"].as_array().is_some_and(|all| !all.is_empty())
            };
            Ok(redis["served"] == 16_384 && shards.len() == 3 && shards.iter().all(full) && self.in_sync()?)
        })
    }

    /// Queries the servers directly, because a supervisor that has just resumed reports stale observations.
    fn in_sync(&self) -> Result<bool> {
        let mut followed = 0;
        for server in self.lab.info()?.redis {
            ensure!(
                server.pid.is_some(),
                "the lab has not noted the process of {}",
                server.id
            );
            let Value::Array(role) = Wire::open(&server.address)?.call("ROLE")? else {
                return Ok(false);
            };
            if role.first() == Some(&text("slave")) && role.get(3) != Some(&text("connected")) {
                return Ok(false);
            }
            if let [_, _, Value::Int(port), _, before] = role.as_slice() {
                // After a first copy the stream begins up to a second late. A `WAIT` that blocks sends something through it.
                Wire::open(&format!("127.0.0.1:{port}"))?.call("WAIT 1000 10")?;
                let now = Wire::open(&server.address)?.call("ROLE")?;
                if !matches!(now, Value::Array(now) if now.get(3) == role.get(3) && now.get(4) != Some(before)) {
                    return Ok(false);
                }
            }
            followed += usize::from(matches!(role.get(2), Some(Value::Array(replicas)) if !replicas.is_empty()));
        }
        Ok(followed == 3)
    }

    /// All of them.
    pub(crate) fn servers(&self) -> Result<Vec<Server>> {
        Ok(self.lab.info()?.redis)
    }

    /// The master that has a key.
    pub(crate) fn master(&self, key: &str) -> Result<Server> {
        Self::master_among(&self.servers()?, key)
    }

    /// The same among some servers. One that has left the cluster with its data takes itself for the master of its keys.
    pub(crate) fn master_among(servers: &[Server], key: &str) -> Result<Server> {
        // A master may be silent for a moment on a busy machine.
        const ATTEMPTS: usize = 6;
        let attempt = || Self::find_master(servers, key);
        (1..ATTEMPTS).find_map(|_| attempt().ok()).map_or_else(attempt, Ok)
    }

    fn find_master(servers: &[Server], key: &str) -> Result<Server> {
        for server in servers {
            let Ok(mut wire) = Wire::open(&server.address) else {
                continue;
            };
            wire.stream.set_read_timeout(Some(SILENCE_MAX))?;
            // An unresponsive server does not count as a master.
            let Ok(role) = wire.call("ROLE") else { continue };
            let is_master = matches!(role, Value::Array(role) if role.first() == Some(&text("master")));
            if is_master && !matches!(wire.call(&format!("EXISTS {key}"))?, Value::ServerError(_)) {
                return Ok(server.clone());
            }
        }
        bail!("no master has `{key}`")
    }

    /// Those that copy from a master.
    pub(crate) fn replicas(&self, master: &Server) -> Result<Vec<Server>> {
        let port = master.address.rsplit_once(':').context("no port")?.1.parse()?;
        let mut replicas = Vec::new();
        for server in self.servers()? {
            if let Value::Array(role) = Wire::open(&server.address)?.call("ROLE")?
                && role.first() == Some(&text("slave"))
                && role.get(2) == Some(&Value::Int(port))
            {
                replicas.push(server);
            }
        }
        Ok(replicas)
    }

    pub(crate) fn signal(server: &Server, signal: Signal) -> Result<()> {
        let pid = server.pid.and_then(Pid::from_raw).context("it does not run")?;
        send_signal(pid, signal)
    }

    /// What an operator command prints; it must succeed.
    pub(crate) fn must(&self, arguments: &[&str]) -> Result<String> {
        self.lab.must(arguments)
    }

    /// What an operator command prints.
    pub(crate) fn output_of(&self, command: &str) -> Result<String> {
        let words: Vec<&str> = command.split(' ').collect();
        Ok(String::from_utf8(self.lab.run(&words)?.stdout)?)
    }

    /// Stops servers with their agents, as machines that hang, until the result is dropped.
    pub(crate) fn hang(servers: &[Server]) -> Hanging {
        let agents = servers.iter().filter_map(|server| server.agent_pid);
        Hanging::stop(agents.chain(servers.iter().filter_map(|server| server.pid)))
    }

    /// Stops a server alone until the result is dropped. Its agent may kill it meanwhile.
    pub(crate) fn freeze(server: &Server) -> Hanging {
        Hanging::stop(server.pid)
    }

    /// Kills the Raft leader, and waits until another supervisor leads.
    pub(crate) fn replace_leader(&self) -> Result<()> {
        quorate_chaos::nemesis::replace_leader(&self.lab, ANSWER_MAX)
    }

    /// Stops all supervisors until the result is dropped.
    pub(crate) fn freeze_supervisors(&self) -> Result<Hanging> {
        let supervisors = self.lab.info()?.supervisors;
        Ok(Hanging::stop(
            supervisors.iter().filter_map(|supervisor| supervisor.pid),
        ))
    }

    /// Where a server has its files.
    pub(crate) fn folder(&self, server: &Server) -> PathBuf {
        self.lab.dir().join("data").join(&server.id)
    }

    /// Kills a server. Its agent neither notices nor starts it again until the result is dropped.
    pub(crate) fn keep_down(&self, server: &Server) -> Result<Hanging> {
        let agent = Hanging::stop(server.agent_pid);
        self.kill(server)?;
        Ok(agent)
    }

    /// Kills a server and deletes files of its folder before it is started again; its settings stay.
    pub(crate) fn lose(&self, server: &Server, which: fn(&str) -> bool) -> Result<()> {
        let agent = self.keep_down(server)?;
        for entry in std::fs::read_dir(self.folder(server))? {
            let entry = entry?;
            let name = entry.file_name();
            if name == "redis.conf" || !which(&name.to_string_lossy()) {
                continue;
            }
            if entry.file_type()?.is_dir() {
                std::fs::remove_dir_all(entry.path())?;
            } else {
                std::fs::remove_file(entry.path())?;
            }
        }
        drop(agent);
        Ok(())
    }

    /// Kills a server, and returns when it is gone: what is sent to a server that is about to die is uncertain by right.
    pub(crate) fn kill(&self, server: &Server) -> Result<()> {
        Self::signal(server, Signal::KILL)?;
        // Its port is closed only until the next start, and its process stays while its agent hangs.
        let process = PathBuf::from(format!("/proc/{}", server.pid.context("it does not run")?));
        self.until("the end of a server", || {
            Ok(!process.exists() || Wire::open(&server.address).is_err())
        })
    }

    /// Waits until something is so.
    pub(crate) fn until(&self, what: &str, mut is_so: impl FnMut() -> Result<bool>) -> Result<()> {
        let mut last = None;
        for _ in 0..=(2 * ANSWER_MAX.as_millis() / POLL.as_millis()) {
            match is_so() {
                Ok(true) => return Ok(()),
                Ok(false) => last = None,
                Err(error) => last = Some(error),
            }
            sleep(POLL);
        }
        let last = last.map_or_else(String::new, |error| format!(": {error:#}"));
        let status = self.lab.run(&["status"])?.stdout;
        bail!(TimedOut(format!(
            "{what}: not within {:?}{last}\n{}",
            2 * ANSWER_MAX,
            String::from_utf8_lossy(&status)
        )))
    }
}
