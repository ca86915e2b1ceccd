//! The set-up scripts, run with a temporary home, a restricted PATH and a release server on loopback.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{env, fs};

use tempfile::TempDir;

/// The only real programs that the scripts can find on PATH.
const PROGRAMS: &str = "bash chmod cp curl cut dirname env grep gzip head ln md5sum mkdir mktemp mv rm sed sort tar \
                        timeout tr";
const AMD64: &str = "/4.18/linux_amd64.tar.gz";
const WEED: &str = "#!/bin/sh\necho version 4.18\n";

/// Serves files by path over HTTP; any other path is a 404.
struct Server {
    address: SocketAddr,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    fn start(files: Vec<(String, Vec<u8>)>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = thread::spawn(move || {
            for stream in listener.incoming().take_while(|_| !stopped.load(Ordering::SeqCst)) {
                // The script under test reports a failed transfer.
                let _ = stream.and_then(|stream| respond(&stream, &files));
            }
        });
        Self {
            address,
            stop,
            thread: Some(thread),
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        if TcpStream::connect_timeout(&self.address, Duration::from_secs(5)).is_ok() {
            let _ = self.thread.take().map(JoinHandle::join);
        }
    }
}

fn respond(mut stream: &TcpStream, files: &[(String, Vec<u8>)]) -> std::io::Result<()> {
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let path = head.first().and_then(|line| line.split(' ').nth(1));
    let file = files.iter().find(|(name, _)| Some(name.as_str()) == path);
    let (status, body) = file.map_or(("404 Not Found", &[][..]), |(_, body)| ("200 OK", body));
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    )?;
    stream.write_all(body)
}

/// An archive with one file, and its checksum file in upstream's format.
fn release(path: &str, member: &str, content: &str) -> Vec<(String, Vec<u8>)> {
    let dir = TempDir::new().unwrap();
    fs::write(dir.path().join(member), content).unwrap();
    let script = r#"tar -czf archive "$0" && md5sum archive | cut -d ' ' -f 1 >md5"#;
    let mut pack = Command::new("sh");
    pack.args(["-c", script, member]).current_dir(dir.path());
    assert!(pack.status().unwrap().success());
    let read = |name| fs::read(dir.path().join(name)).unwrap();
    vec![(path.to_owned(), read("archive")), (format!("{path}.md5"), read("md5"))]
}

/// An amd64 machine without micromamba and `weed`, with links to the scripts.
struct Machine {
    home: TempDir,
    /// Nothing can listen on port 0, so the default is an absent server.
    mirror: SocketAddr,
}

impl Machine {
    fn new() -> Self {
        let machine = Self {
            home: TempDir::new().unwrap(),
            mirror: SocketAddr::from(([127, 0, 0, 1], 0)),
        };
        fs::create_dir(machine.path("bin")).unwrap();
        let path = env::var_os("PATH").unwrap();
        for name in PROGRAMS.split(' ') {
            let mut candidates = env::split_paths(&path).map(|dir| dir.join(name));
            let program = candidates.find(|file| file.is_file());
            assert!(program.is_some(), "`{name}` is not on PATH");
            symlink(program.unwrap(), machine.path("bin").join(name)).unwrap();
        }
        // Tests run in their package's directory.
        for name in ["setup.sh", "install-weed.sh", "install-tools.sh"] {
            let script = Path::new("../scripts").join(name).canonicalize().unwrap();
            symlink(script, machine.path(name)).unwrap();
        }
        machine.mock("bin/uname", "echo x86_64");
        machine
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Written by a child process: a descriptor open for writing in this one could leak into another
    /// test's fork and make the execution fail with ETXTBSY.
    fn mock(&self, name: &str, body: &str) {
        let script = r#"rm -f "$0" && printf '#!/bin/sh\n%s\n' "$1" >"$0""#;
        let mut write = Command::new("sh");
        write.args(["-c", script]).arg(self.path(name)).arg(body);
        assert!(write.status().unwrap().success());
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn serve(&mut self, files: Vec<(String, Vec<u8>)>) -> Server {
        let server = Server::start(files);
        self.mirror = server.address;
        server
    }

    /// Returns the exit code, and stdout followed by stderr.
    fn run(&self, script: &str, args: &[&str]) -> (Option<i32>, String) {
        let output = Command::new(self.path("bin/timeout"))
            .arg("60")
            .arg(self.path(script))
            .args(args)
            .env_clear()
            .env("HOME", self.home.path())
            .env("PATH", self.path("bin"))
            .env("QUORATE_WEED_BASE_URL", format!("http://{}/", self.mirror))
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8_lossy(&text).into_owned())
    }

    fn assert_weed_installs(&self) {
        let (code, output) = self.run("install-weed.sh", &[]);
        assert_eq!(code, Some(0), "{output}");
        assert_eq!(self.run(".local/bin/weed", &[]), (Some(0), "version 4.18\n".to_owned()));
    }

    fn assert_weed_fails(&self, reasons: &[&str]) {
        let (code, output) = self.run("install-weed.sh", &[]);
        assert_eq!(code, Some(1), "{output}");
        for expected in reasons.iter().chain(&["QUORATE_WEED_BASE_URL"]) {
            assert!(output.contains(expected), "no `{expected}` in: {output}");
        }
        assert!(!self.path(".local/bin/weed").is_symlink());
        assert!(!self.path(".cache/quorate-weed/bin/weed").exists());
        let entries = fs::read_dir(self.path(".cache/quorate-weed")).into_iter().flatten();
        let left: Vec<_> = entries.flatten().filter(|entry| entry.file_name() != "bin").collect();
        assert!(left.is_empty(), "{left:?}");
    }
}

#[test]
fn weed_is_installed_from_the_archive_once() {
    let mut machine = Machine::new();
    let server = machine.serve(release(AMD64, "weed", WEED));
    machine.assert_weed_installs();
    drop(server);
    assert_eq!(machine.run("install-weed.sh", &[]), (Some(0), String::new()));
}

#[test]
fn the_archive_matches_the_architecture() {
    let mut machine = Machine::new();
    let _server = machine.serve(release("/4.18/linux_arm64.tar.gz", "weed", WEED));
    machine.mock("bin/uname", "echo riscv64");
    machine.assert_weed_fails(&["riscv64"]);
    machine.mock("bin/uname", "echo aarch64");
    machine.assert_weed_installs();
}

#[test]
fn the_archive_is_used_when_conda_fails() {
    let mut machine = Machine::new();
    let _server = machine.serve(release(AMD64, "weed", WEED));
    machine.mock("bin/micromamba", r#": >"$HOME/conda-ran"; exit 1"#);
    machine.assert_weed_installs();
    assert!(machine.path("conda-ran").exists());
}

#[test]
fn a_wrong_checksum_installs_nothing_and_a_retry_succeeds() {
    let mut machine = Machine::new();
    for (checksum, reason) in [
        ("0123456789abcdef0123456789abcdef\n", "checksum mismatch"),
        ("<html>Sign in</html>", "does not contain an MD5 checksum"),
        ("", "does not contain an MD5 checksum"),
    ] {
        let mut files = release(AMD64, "weed", WEED);
        files[1].1 = checksum.into();
        let _server = machine.serve(files);
        machine.assert_weed_fails(&[reason]);
    }
    let _server = machine.serve(release(AMD64, "weed", WEED));
    machine.assert_weed_installs();
}

#[test]
fn a_missing_archive_or_checksum_is_named() {
    let mut machine = Machine::new();
    for missing in 0..2 {
        let mut files = release(AMD64, "weed", WEED);
        let (path, _) = files.remove(missing);
        let server = machine.serve(files);
        let message = format!("cannot download http://{}{path}\n", server.address);
        machine.assert_weed_fails(&["error: 404", &message]);
    }
}

#[test]
fn an_absent_server_is_reported() {
    Machine::new().assert_weed_fails(&["curl: (7)", "cannot download http://127.0.0.1:"]);
}

#[test]
fn an_archive_without_a_working_weed_installs_nothing() {
    let mut machine = Machine::new();
    for (member, content, reason) in [
        ("README", WEED, "cannot extract"),
        ("weed", "#!/bin/sh\nexit 1\n", "does not run"),
    ] {
        let _server = machine.serve(release(AMD64, member, content));
        machine.assert_weed_fails(&[reason]);
    }
}

#[test]
fn weed_is_optional_for_the_demo_and_required_for_the_tests() {
    let machine = Machine::new();
    let present = "cargo cc mariadb mariadb-install-db mariadb-backup redis-server redis-cli python3 node npm go java \
                   javac mvn strace ss chromedriver promtool shellcheck age zstd rclone prometheus-alertmanager";
    for name in present.split(' ') {
        machine.mock(&format!("bin/{name}"), "");
    }
    machine.mock("bin/rustc", "echo rustc 1.999.0");
    machine.mock("bin/mariadbd", "echo mariadbd Ver 11.8.0");
    // An unprivileged user: the script cannot install Debian packages.
    machine.mock("bin/id", "echo 1000");
    machine.mock("bin/sudo", "exit 1");
    machine.mock("install-tools.sh", "");
    machine.mock("install-triton.sh", "");
    machine.mock("install-weed.sh", "echo no weed; exit 1");

    let (code, output) = machine.run("setup.sh", &[]);
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("the demo will show MariaDB and Redis only"), "{output}");
    assert_eq!(machine.run("setup.sh", &["--dev"]), (Some(1), "no weed\n".to_owned()));
}

#[test]
fn without_micromamba_the_cargo_tools_are_compiled_once() {
    let machine = Machine::new();
    for (name, version) in [("ruff", "RUFF"), ("mypy", "MYPY"), ("eslint", "ESLINT")] {
        let pinned = format!(r#"sed -n 's/^readonly {version}=//p' "$HOME/install-tools.sh""#);
        machine.mock(&format!("bin/{name}"), &pinned);
    }
    machine.mock("bin/cargo-deny", "echo cargo-deny 0.1.0");
    machine.mock("bin/cargo", "exit 101");
    let (code, output) = machine.run("install-tools.sh", &[]);
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("cannot install cargo-nextest"), "{output}");

    // cargo install --locked --root ROOT --version VERSION NAME
    machine.mock("bin/cargo", r#"mkdir -p "$4/bin" && cp "$0" "$4/bin/$7""#);
    let (code, output) = machine.run("install-tools.sh", &[]);
    assert_eq!(code, Some(0), "{output}");
    for name in ["cargo-nextest", "cargo-deny"] {
        assert!(
            machine.path(".cache/quorate-tools/bin").join(name).is_file(),
            "{output}"
        );
    }
    assert_eq!(machine.run("install-tools.sh", &[]), (Some(0), String::new()));
}
