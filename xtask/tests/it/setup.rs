//! The set-up scripts, run with a temporary home, a restricted PATH and a release server on loopback.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tempfile::TempDir;

use crate::machine::Machine;
use crate::server_versions::install_toolchains;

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

impl Machine {
    fn serve(&mut self, files: Vec<(String, Vec<u8>)>) -> Server {
        let server = Server::start(files);
        self.mirror = server.address;
        server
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
    let present = "cargo mariadb mariadb-install-db mariadb-backup redis-cli strace nft pkill ss chromedriver promtool \
                   shellcheck age zstd rclone prometheus-alertmanager";
    for name in present.split(' ') {
        machine.mock(&format!("bin/{name}"), "");
    }
    machine.mock("bin/rustc", "echo rustc 1.999.0");
    install_toolchains(&machine);
    machine.mock("bin/mariadbd", "echo mariadbd Ver 11.8.0");
    machine.mock("bin/redis-server", "echo Redis server v=7.0.15");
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
