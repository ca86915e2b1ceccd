//! Programs in other languages that use pinned client libraries, as applications do.
//!
//! Their sources lie beside a test in folders named after the languages. What they need is installed below the target folder on
//! first use. A test fails if its runtime or packages are unavailable.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};
use quorate_testkit::program;

/// Of Maven, what gets a package; pinned as the packages are.
const COPY: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy";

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
        let own = std::env::current_exe()?;
        let target = own.ancestors().nth(3).context("no target folder")?;
        Ok(Self {
            sources: sources.to_owned(),
            place: target.join("clients").join(name),
        })
    }

    /// `python/run.py` with the packages of `python/requirements.txt`.
    pub fn python(&self) -> Result<Command> {
        self.make_python().with_context(|| set_up_failed("Python"))
    }

    fn make_python(&self) -> Result<Command> {
        let (sources, place) = (self.sources.join("python"), self.place("python")?);
        let (python, installed) = (place.join("bin/python"), place.join("installed.txt"));
        let wanted = std::fs::read(sources.join("requirements.txt"))?;
        if !std::fs::read(&installed).is_ok_and(|before| before == wanted) {
            output(
                Command::new(program("python3", "python3-venv")?)
                    .args(["-m", "venv"])
                    .arg(&place),
            )?;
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
            output(Command::new(program("npm", "npm")?).args(install).current_dir(&place))?;
        }
        let mut command = bounded(&program("node", "nodejs")?);
        command.arg(place.join("run.js"));
        Ok(command)
    }

    /// The module in `go`. Debian 12 has Go 1.19, which is too old for the newer versions of some libraries.
    pub fn go(&self) -> Result<Command> {
        self.make_go().with_context(|| set_up_failed("Go"))
    }

    fn make_go(&self) -> Result<Command> {
        let binary = self.place("go")?.join("run");
        let debian = Path::new("/usr/local/go/bin/go");
        let go = if Command::new("go").arg("version").output().is_ok() {
            Path::new("go")
        } else if debian.exists() {
            debian
        } else {
            bail!("there is no Go; install golang-go");
        };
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
                let mut get = Command::new(program("mvn", "maven")?);
                get.args(["-q", "-B", COPY]).arg(format!("-Dartifact={package}"));
                output(get.arg(format!("-DoutputDirectory={}", place.display())))?;
            }
            parts.push(file);
        }
        let path = std::env::join_paths(parts)?;
        let mut compile = Command::new(program("javac", "default-jdk-headless")?);
        compile.arg("-cp").arg(&path).arg("-d").arg(&place);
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
        "cannot set up the {language} client: `scripts/setup.sh --dev` installs its runtime, \
         and the first run needs access to its package registry"
    )
}
