//! A temporary home in which scripts find only basic tools and the test's stand-ins.

use std::net::SocketAddr;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::{env, fs};

use tempfile::TempDir;

/// The only real programs that the scripts can find on PATH.
const PROGRAMS: &str = "bash cat chmod cp curl cut dirname env grep gzip head ln md5sum mkdir mktemp mv rm sed seq sh \
                        sha256sum sort tar timeout touch tr truncate";

/// An amd64 machine without micromamba and `weed`, with links to the scripts.
pub(crate) struct Machine {
    home: TempDir,
    /// Nothing can listen on port 0, so the default is an absent server.
    pub(crate) mirror: SocketAddr,
}

impl Machine {
    pub(crate) fn new() -> Self {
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
        for dir in ["../scripts", "../manifests/offline"] {
            for script in fs::read_dir(dir).unwrap().flatten() {
                let link = machine.home.path().join(script.file_name());
                symlink(script.path().canonicalize().unwrap(), link).unwrap();
            }
        }
        machine.mock("bin/uname", "echo x86_64");
        machine
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Written by a child process: a descriptor open for writing in this one could leak into another
    /// test's fork and make the execution fail with ETXTBSY.
    pub(crate) fn mock(&self, name: &str, body: &str) {
        let script = r#"rm -f "$0" && printf '#!/bin/sh\n%s\n' "$1" >"$0""#;
        let mut write = Command::new("sh");
        write.args(["-c", script]).arg(self.path(name)).arg(body);
        assert!(write.status().unwrap().success());
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Returns the exit code, and stdout followed by stderr.
    pub(crate) fn run(&self, script: &str, args: &[&str]) -> (Option<i32>, String) {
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

    /// Checks the exit code and parts of the output, which it returns.
    #[track_caller]
    pub(crate) fn assert_run(&self, command: &str, code: i32, parts: &[&str]) -> String {
        let words: Vec<&str> = command.split_whitespace().collect();
        let (found, output) = self.run(words[0], &words[1..]);
        assert_eq!(found, Some(code), "{command}: {output}");
        for part in parts {
            assert!(output.contains(part), "{command}: no `{part}` in: {output}");
        }
        output
    }

    /// A missing file reads as empty.
    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }
}
