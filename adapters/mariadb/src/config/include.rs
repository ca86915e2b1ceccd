//! Reads the options in a user's option file.
//!
//! `mariadbd --print-defaults` does the parsing, so groups, quoting and nested includes mean what they mean to the server.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

/// Deadline for a `mariadbd` that only parses options.
const TIMEOUT: Duration = Duration::from_secs(20);

/// An option file that the server does not apply.
#[derive(Debug, thiserror::Error)]
pub enum IncludeError {
    /// The file is missing or unreadable.
    #[error("cannot read `{}`: {cause}. Create the file, or correct its path or permissions", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// The server skips the file, or the rest of it.
    #[error(
        "MariaDB ignores `{}`: {message}. It must be a file that begins with a group such as [mariadbd], is UTF-8 without a byte \
         order mark, and is not world-writable",
        path.display()
    )]
    Ignored {
        /// The file.
        path: PathBuf,
        /// The server's message.
        message: String,
    },
    /// The server would not start with the file's `default_time_zone`.
    #[error(
        "the server does not know default_time_zone `{0}`, and does not start with it. Check the name. If the data directory has no \
         time zone tables, remove the line until you have loaded them with mariadb-tzinfo-to-sql"
    )]
    TimeZone(String),
    /// The server program could not be run.
    #[error("cannot run `{}` to read the file: {cause}. Check server.mariadbd", program.display())]
    Run {
        /// The program.
        program: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
}

/// The server options of a file, in order. They may hold secrets, so `Debug` shows none.
#[derive(Default)]
pub struct Include(Vec<(String, String)>);

impl std::fmt::Debug for Include {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Include").finish_non_exhaustive()
    }
}

impl Include {
    /// Reads `file` as a server does whose working directory is `home`.
    ///
    /// # Errors
    /// The file is unreadable, the server rejects it, or the server cannot be run.
    pub async fn read(mariadbd: &Path, home: &Path, file: &Path) -> Result<Self, IncludeError> {
        let path = home.join(file);
        let path = File::open(&path)
            .and_then(|_| std::path::absolute(&path))
            .map_err(|cause| IncludeError::Read { path, cause })?;
        let mut command = Command::new(mariadbd);
        command.arg(format!("--defaults-file={}", path.display()));
        if home.is_dir() {
            command.current_dir(home);
        }
        let output = run(command.arg("--print-defaults")).await;
        let output = output.map_err(|cause| IncludeError::Run {
            program: mariadbd.to_owned(),
            cause,
        })?;
        let include = Self::parse(&String::from_utf8_lossy(&output.stdout));
        if !output.status.success() || (include.is_empty() && !output.stderr.is_empty()) {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let message = stderr.lines().next().unwrap_or("no reason given").to_owned();
            return Err(IncludeError::Ignored { path, message });
        }
        Ok(include)
    }

    /// Parses the output of `--print-defaults`: a heading line, then `--name=value` separated by spaces.
    #[must_use]
    pub fn parse(output: &str) -> Self {
        let options = output.split_once("\n--").map(|(_, options)| options.trim_end());
        let options = options.into_iter().flat_map(|options| options.split(" --"));
        Self(options.map(normalize).collect())
    }

    /// Whether the file has no option for this server.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The name and value of the last option that has one of `names`.
    #[must_use]
    pub fn last_of(&self, names: &[&str]) -> Option<(&str, &str)> {
        let options = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        options.rev().find(|(name, _)| names.contains(name))
    }

    /// The effective value of an option.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.last_of(&[name]).map(|(_, value)| value)
    }

    /// Whether the server knows the file's character set, and the file's collation belongs to it.
    pub async fn has_valid_character_set(&self, mariadbd: &Path) -> bool {
        let options = ["character_set_server", "collation_server"];
        let options = options.map(|name| self.get(name).map(|value| format!("--{name}={value}")));
        let mut command = Command::new(mariadbd);
        command.args(["--no-defaults", "--help"]);
        // A check that could not be made must not give this node another character set than its peers.
        let output = run(command.args(options.into_iter().flatten())).await;
        !output.is_ok_and(|output| output.status.code() == Some(1))
    }

    /// Whether this process may write to every directory in the file's `tmpdir`.
    #[must_use]
    pub fn has_writable_tmpdir(&self) -> bool {
        let is_writable =
            |dir: &str| Path::new(dir).is_dir() && rustix::fs::access(dir, rustix::fs::Access::WRITE_OK).is_ok();
        self.get("tmpdir").is_some_and(|dirs| dirs.split(':').all(is_writable))
    }
}

async fn run(command: &mut Command) -> io::Result<Output> {
    timeout(TIMEOUT, command.kill_on_drop(true).output()).await?
}

/// Resolves the spellings of an option: case, dashes, and the prefixes `loose`, `skip`, `disable` and `enable`.
fn normalize(option: &str) -> (String, String) {
    /// Variables whose own name begins with `skip`.
    const SKIP_VARIABLES: [&str; 3] = ["skip_networking", "skip_name_resolve", "skip_slave_start"];
    let (name, value) = option.split_once('=').unwrap_or((option, "ON"));
    let name = name.to_ascii_lowercase().replace('-', "_");
    let name = name.strip_prefix("loose_").unwrap_or(&name);
    let (name, value) = match name.split_once('_') {
        Some(("skip" | "disable", rest)) if !SKIP_VARIABLES.contains(&name) => {
            (rest, if value == "0" { "ON" } else { "OFF" })
        }
        Some(("enable", rest)) => (rest, value),
        _ => (name, value),
    };
    (name.to_owned(), value.to_owned())
}
