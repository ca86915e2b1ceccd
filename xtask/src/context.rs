//! Locates the repository and runs its tools.

use std::ffi::OsString;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use anyhow::Context as _;

use crate::level::Level;

/// The features of the benchmarks and compatibility runners.
pub(crate) const OPTIONAL: &str = "quorate-chaos/bench,quorate-chaos/compat";

/// Variables for the processes of tests.
pub(crate) type Environment = Vec<(&'static str, OsString)>;

/// Shared by all steps.
#[derive(Debug)]
pub(crate) struct Context {
    root: PathBuf,
    cargo: OsString,
    quiet_stdout: bool,
    level: Level,
    /// Chosen by the user, or fresh. Without one, each run has the same cases.
    seed: Option<u64>,
}

impl Context {
    /// `quiet_stdout` keeps stdout free for a JSON report: tools then write to stderr only.
    pub(crate) fn discover(quiet_stdout: bool) -> anyhow::Result<Self> {
        // Read at run time: clones share the build directory, so this program may have been compiled in another clone.
        let manifest = std::env::var_os("CARGO_MANIFEST_DIR").context("run it as `cargo xtask`")?;
        let root = Path::new(&manifest)
            .parent()
            .context("xtask lies inside the workspace")?
            .to_path_buf();
        let cargo = std::env::var_os("CARGO").unwrap_or_else(|| OsString::from("cargo"));
        Ok(Self {
            root,
            cargo,
            quiet_stdout,
            level: Level::Check,
            seed: None,
        })
    }

    /// For a run of the gate. Below `verify` the seeds are fixed, so that a failure is caused by the change and not by chance.
    pub(crate) fn at(self, level: Level, seed: Option<u64>) -> Self {
        let fresh = (level == Level::Verify).then(|| RandomState::new().hash_one(()) % 1_000_000_000);
        let seed = seed.or(fresh);
        Self { level, seed, ..self }
    }

    pub(crate) const fn level(&self) -> Level {
        self.level
    }

    pub(crate) fn seed(&self) -> u64 {
        self.seed.unwrap_or(1)
    }

    /// Cargo's arguments for the features that this level builds.
    pub(crate) fn features(&self) -> &'static [&'static str] {
        if self.level == Level::Verify {
            &["--features", OPTIONAL]
        } else {
            &[]
        }
    }

    pub(crate) fn test_environment(&self) -> Environment {
        let mut variables = vec![
            ("PROPTEST_RNG_SEED", self.seed().to_string().into()),
            // Labs on a busy machine would otherwise have spurious Raft elections.
            ("QUORATE_LAB_RAFT_PROFILE", "tolerant".into()),
        ];
        variables.extend((self.level < Level::Verify).then(|| ("QUORATE_CASES_PERCENT", "20".into())));
        variables.extend(self.seed.map(|seed| ("QUORATE_SEED", seed.to_string().into())));
        variables
    }

    /// Where the results of the gate go.
    pub(crate) fn results(&self) -> PathBuf {
        self.target().join("test-results")
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Cargo's target directory.
    pub(crate) fn target(&self) -> PathBuf {
        self.root
            .join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
    }

    pub(crate) fn cargo_path(&self) -> &OsString {
        &self.cargo
    }

    /// A cargo command in the root of the workspace.
    pub(crate) fn cargo(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.cargo);
        command.current_dir(&self.root).args(args).stdin(Stdio::null());
        command
    }

    /// Builds every program that tests and steps start, with the features of the tests. A package alone gets other features of its
    /// dependencies, and would compile them all again.
    pub(crate) fn build_programs(&self) -> anyhow::Result<ExitStatus> {
        let mut build = self.cargo(&["build", "--locked", "--workspace", "--bins", "--examples"]);
        build.args(self.features());
        self.run(build)
    }

    /// One of these programs, freshly built.
    pub(crate) fn program(&self, name: &str) -> anyhow::Result<Command> {
        anyhow::ensure!(self.build_programs()?.success(), "`{name}` does not build; see above");
        let mut command = Command::new(self.target().join("debug").join(name));
        command.current_dir(&self.root).stdin(Stdio::null());
        Ok(command)
    }

    /// Runs with its output shown.
    pub(crate) fn run(&self, mut command: Command) -> anyhow::Result<ExitStatus> {
        if self.quiet_stdout {
            command.stdout(Stdio::from(io::stderr()));
        }
        command
            .status()
            .with_context(|| format!("starting {}", describe(&command)))
    }

    /// Runs with its output shown, and hands every line of its stdout to `line` as well.
    pub(crate) fn run_reading(&self, mut command: Command, mut line: impl FnMut(&str)) -> anyhow::Result<ExitStatus> {
        command.stdout(Stdio::piped());
        let mut child = command
            .spawn()
            .with_context(|| format!("starting {}", describe(&command)))?;
        let stdout = child.stdout.take().context("stdout was asked for")?;
        let mut reader = BufReader::new(stdout);
        let mut bytes = Vec::new();
        while reader.read_until(b'\n', &mut bytes)? > 0 {
            self.show(&bytes)?;
            line(String::from_utf8_lossy(&bytes).trim_end());
            bytes.clear();
        }
        Ok(child.wait()?)
    }

    fn show(&self, bytes: &[u8]) -> io::Result<()> {
        if self.quiet_stdout {
            return io::stderr().write_all(bytes);
        }
        io::stdout().write_all(bytes)
    }
}

pub(crate) fn is_root() -> io::Result<bool> {
    Ok(std::fs::metadata("/proc/self")?.uid() == 0)
}

/// Formats the command line for messages.
pub(crate) fn describe(command: &Command) -> String {
    let mut words = vec![command.get_program().to_string_lossy().into_owned()];
    words.extend(command.get_args().map(|arg| arg.to_string_lossy().into_owned()));
    words.join(" ")
}
