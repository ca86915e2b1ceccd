//! Programs in other languages that use pinned client libraries, as applications do.
//!
//! Their sources lie beside a test in folders named after the languages. What they need is installed below the target folder on
//! first use. A test fails if its runtime or packages are unavailable.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};
use quorate_testkit::profile_dir;

/// Of Maven, what gets a package; pinned as the packages are.
const COPY: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy";

/// Longest run of a program, in seconds.
const RUN_MAX: &str = "300";

/// The programs of one test.
#[derive(Debug)]
pub struct Clients {
    sources: PathBuf,
    /// Where they are installed.
    place: PathBuf,
}

impl Clients {
    /// `sources`: the folder with a folder for each language. `name`: what they speak to, for example `redis`.
    pub fn new(sources: &Path, name: &str) -> Result<Self> {
        Ok(Self {
            sources: sources.to_owned(),
            place: profile_dir()?.with_file_name("clients").join(name),
        })
    }

    /// `python/run.py` with the packages of `python/requirements.txt`, in an environment that is rebuilt when they or
    /// the version of Python change.
    pub fn python(&self) -> Result<Command> {
        self.make_python().with_context(|| set_up_failed("Python"))
    }

    fn make_python(&self) -> Result<Command> {
        let (sources, place) = (self.sources.join("python"), self.place("python")?);
        let (python, installed) = (place.join("bin/python"), place.join("installed.txt"));
        // Tests in other processes share the environment, and rebuilding clears it.
        let lock = File::create(place.with_extension("lock"))?;
        lock.lock()?;
        let version = output(Command::new("python3").arg("--version"))?;
        let wanted = version + &std::fs::read_to_string(sources.join("requirements.txt"))?;
        if !std::fs::read_to_string(&installed).is_ok_and(|before| before == wanted) {
            output(Command::new("python3").args(["-m", "venv", "--clear"]).arg(&place))?;
            let install = ["-m", "pip", "install", "--quiet", "--requirement"];
            output(
                Command::new(&python)
                    .args(install)
                    .arg(sources.join("requirements.txt")),
            )?;
            std::fs::write(installed, wanted)?;
        }
        let mut command = bounded(&python);
        command.arg(sources.join("run.py"));
        Ok(command)
    }

    /// `node/run.js` with the modules of `node/package-lock.json`.
    pub fn node(&self) -> Result<Command> {
        self.make_node().with_context(|| set_up_failed("JavaScript"))
    }

    fn make_node(&self) -> Result<Command> {
        let place = self.place("node")?;
        let mut fresh = place.join("node_modules").is_dir();
        for name in ["package.json", "package-lock.json", "run.js"] {
            let content = std::fs::read(self.sources.join("node").join(name))?;
            let there = place.join(name);
            fresh &= name == "run.js" || std::fs::read(&there).is_ok_and(|before| before == content);
            std::fs::write(there, content)?;
        }
        if !fresh {
            let install = ["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--silent"];
            output(Command::new("npm").args(install).current_dir(&place))?;
        }
        let mut command = bounded(Path::new("node"));
        command.arg(place.join("run.js"));
        Ok(command)
    }

    /// The module in `go`.
    pub fn go(&self) -> Result<Command> {
        self.make_go().with_context(|| set_up_failed("Go"))
    }

    fn make_go(&self) -> Result<Command> {
        let binary = self.place("go")?.join("run");
        let on_path = Command::new("go").arg("version").output().is_ok();
        let go = if on_path { "go" } else { "/usr/local/go/bin/go" };
        let mut build = Command::new(go);
        build.args(["build", "-o"]).arg(&binary).arg(".");
        output(build.env("GOTOOLCHAIN", "local").current_dir(self.sources.join("go")))?;
        Ok(bounded(&binary))
    }

    /// `java/Suite.java` with the packages of `java/packages.txt`, a line each: `GROUP:NAME:VERSION`.
    pub fn java(&self) -> Result<Command> {
        self.make_java().with_context(|| set_up_failed("Java"))
    }

    fn make_java(&self) -> Result<Command> {
        let (sources, place) = (self.sources.join("java"), self.place("java")?);
        let mut parts = vec![place.clone()];
        for package in std::fs::read_to_string(sources.join("packages.txt"))?.lines() {
            let [_, name, version] = package.split(':').collect::<Vec<_>>()[..] else {
                bail!("no package: {package}");
            };
            let file = place.join(format!("{name}-{version}.jar"));
            if !file.exists() {
                let mut get = Command::new("mvn");
                get.args(["-q", "-B", COPY]).arg(format!("-Dartifact={package}"));
                output(get.arg(format!("-DoutputDirectory={}", place.display())))?;
            }
            parts.push(file);
        }
        let path = std::env::join_paths(parts)?;
        let mut compile = Command::new("javac");
        compile
            .args(["--release", "25", "-cp"])
            .arg(&path)
            .arg("-d")
            .arg(&place);
        output(compile.arg(sources.join("Suite.java")))?;
        let mut command = bounded(Path::new("java"));
        // It lives for seconds: what compiles well takes longer than it saves.
        command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp"]);
        command.arg(path).arg("Suite");
        Ok(command)
    }

    fn place(&self, language: &str) -> Result<PathBuf> {
        let place = self.place.join(language);
        std::fs::create_dir_all(&place)?;
        Ok(place)
    }
}

/// A program that waits forever would hold up all tests.
fn bounded(executable: &Path) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--kill-after=5", RUN_MAX]).arg(executable);
    command
}

/// What a command prints; its errors fail the test.
pub fn output(command: &mut Command) -> Result<String> {
    let output = command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("running {}", command.get_program().display()))?;
    // Not its arguments: a password may be among them.
    ensure!(
        output.status.success(),
        "it ended with {}:\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Compares what a program printed directly and through a router. Results are indented below their steps; the first step
/// whose results differ is named.
pub fn same(directly: &str, through: &str) -> Result<()> {
    let (mut directly, mut through) = (directly.lines(), through.lines());
    let mut last = "";
    loop {
        let (one, two) = (directly.next(), through.next());
        ensure!(one == two, "after {last}\n  directly: {one:?}\n  through:  {two:?}");
        match one {
            None => return Ok(()),
            Some(line) if !line.starts_with(' ') => last = line,
            Some(_) => {}
        }
    }
}

fn set_up_failed(language: &str) -> String {
    format!(
        "cannot set up the {language} client: `scripts/setup.sh --dev` checks its runtime, \
         and the first run needs access to its package registry"
    )
}
