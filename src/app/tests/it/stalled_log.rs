//! Roles whose output is a pipe that is full and unread, as when journald or a container runtime hangs.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::os::fd::AsRawFd as _;
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use quorate_api::clock::Clock;
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, kill_process};

use crate::lab::{Lab, is_healthy, signal};
use crate::text;

/// Fills a pipe to its last byte. It is opened again, so that the writers' descriptors stay blocking.
fn fill(path: &str) {
    let mut pipe = File::from(rustix::fs::open(path, OFlags::WRONLY | OFlags::NONBLOCK, Mode::empty()).unwrap());
    let full = std::iter::repeat_with(|| pipe.write(b"\n")).find_map(Result::err);
    assert_eq!(full.unwrap().kind(), io::ErrorKind::WouldBlock);
}

fn until<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    // A blocked process makes each attempt slow, so they are not counted.
    let deadline = Clock.now().after(Duration::from_secs(60));
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(Clock.now() < deadline, "no {what}");
        thread::sleep(Duration::from_millis(100));
    }
}

/// A process that is stopped until this is dropped.
struct Stopped(Pid);

impl Drop for Stopped {
    fn drop(&mut self) {
        kill_process(self.0, Signal::CONT).unwrap();
    }
}

#[test]
fn a_failover_needs_no_reader_of_any_log() {
    let lab = Lab::new();
    let (code, _, err) = lab.lab(&["up", "--detach", "--timeout", "180"]);
    assert_eq!(code, 0, "{err}");
    let before = lab.wait("a full ack set", |it| is_healthy(it) && it["ack_set"][1].is_string());
    let inventory = lab.inventory();
    // The lab's runner reads the output of every process.
    let status = fs::read_to_string(format!("/proc/{}/status", inventory["supervisors"][0]["pid"])).unwrap();
    let runner = status.lines().find_map(|line| line.strip_prefix("PPid:")).unwrap();
    let runner = Stopped(Pid::from_raw(runner.trim().parse().unwrap()).unwrap());
    kill_process(runner.0, Signal::STOP).unwrap();
    for (list, field) in [("supervisors", "pid"), ("routers", "pid"), ("mariadb", "agent_pid")] {
        for process in inventory[list].as_array().unwrap() {
            fill(&format!("/proc/{}/fd/2", process[field]));
        }
    }

    signal(&inventory, "mariadb", before["primary"].as_str().unwrap(), "-KILL");
    until("failover", || {
        let now = &lab.status()["clusters"][0];
        (now["phase"] == "open" && now["epoch"].as_u64() > before["epoch"].as_u64()).then_some(())
    });
}

/// A Redis server under its agent, whose standard output and standard error are full.
struct Redis {
    agent: Child,
    port: u16,
    metrics_port: u16,
    _dir: tempfile::TempDir,
}

impl Redis {
    fn start() -> (Self, io::PipeReader) {
        let (dir, (reader, writer)) = (quorate_testkit::scratch().unwrap(), io::pipe().unwrap());
        fill(&format!("/proc/self/fd/{}", writer.as_raw_fd()));
        let [port, metrics_port] = [(); 2].map(|()| quorate_testkit::free_port().unwrap());
        let agent = Command::new(crate::program())
            .env_remove("QUORATE_LOG")
            .args([
                "redis",
                "serve",
                "--metrics-listen",
                &format!("127.0.0.1:{metrics_port}"),
            ])
            .args(["--", "redis-server", "--bind", "127.0.0.1", "--port", &port.to_string()])
            .args(["--dir", text(dir.path())])
            .stdout(writer.try_clone().unwrap())
            .stderr(writer)
            .spawn()
            .unwrap();
        let redis = Self {
            agent,
            port,
            metrics_port,
            _dir: dir,
        };
        until("PONG", || redis.call("PING").filter(|reply| reply == "+PONG"));
        (redis, reader)
    }

    fn call(&self, command: &str) -> Option<String> {
        let stream = send(self.port, &format!("{command}\r\n"))?;
        BufReader::new(stream).lines().next()?.ok()
    }

    fn dropped_lines(&self) -> Option<u64> {
        let (mut stream, mut reply) = (send(self.metrics_port, "GET /metrics HTTP/1.0\r\n\r\n")?, String::new());
        stream.read_to_string(&mut reply).ok()?;
        let mut lines = reply.lines();
        lines.find_map(|line| line.strip_prefix("quorate_log_lines_dropped_total ")?.parse().ok())
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        self.agent.kill().unwrap();
        self.agent.wait().unwrap();
    }
}

fn send(port: u16, request: &str) -> Option<TcpStream> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(30))).ok()?;
    stream.write_all(request.as_bytes()).ok()?;
    Some(stream)
}

#[test]
fn a_server_outlasts_its_stalled_log_and_dropped_lines_are_reported() {
    let (mut redis, output) = Redis::start();
    let flood = r#"EVAL "for i = 1, 4000 do redis.log(redis.LOG_WARNING, string.rep('x', 900)) end return 1" 0"#;
    assert_eq!(redis.call(flood).unwrap(), ":1");
    until("dropped lines", || redis.dropped_lines().filter(|lines| *lines > 0));

    let reader = thread::spawn(|| io::read_to_string(output).unwrap());
    redis.call("SHUTDOWN NOSAVE");
    until("exit", || redis.agent.try_wait().unwrap());
    let log = reader.join().unwrap();
    assert!(log.contains("log lines were dropped"));
    assert!(log.contains("ready to exit"), "the server's last line is missing");
}

#[test]
fn a_failed_role_exits_although_its_error_is_not_read() {
    let (mut redis, _unread) = Redis::start();
    let mut info = BufReader::new(send(redis.port, "INFO server\r\n").unwrap()).lines();
    let server = info.find_map(|line| line.unwrap().strip_prefix("process_id:")?.parse().ok());
    let server = server.unwrap();
    kill_process(Pid::from_raw(server).unwrap(), Signal::KILL).unwrap();
    assert_eq!(until("exit", || redis.agent.try_wait().unwrap()).code(), Some(1));
}
