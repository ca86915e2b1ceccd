//! The `[mysql2]` settings of a filer, resolved as `weed` resolves them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fmt, fs, io};

use mysql_async::{Opts, OptsBuilder};
use thiserror::Error;
use toml::{Table, Value};

/// The name of a filer's configuration file.
pub const FILE_NAME: &str = "filer.toml";
/// Variables with this prefix override the file.
const ENV_PREFIX: &str = "WEED_MYSQL2_";

/// A metadata store with one table per bucket.
pub struct StoreConfig {
    /// The database's host.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// The statement that creates the table of a new bucket.
    pub(super) create_table: String,
    user: String,
    password: String,
    database: String,
}

/// Why the settings cannot be loaded.
#[derive(Debug, Error)]
pub enum StoreConfigError {
    /// The file is unreadable.
    #[error("cannot read `{}`", .0.display())]
    Read(PathBuf, #[source] io::Error),
    /// The file or a variable has a mistake.
    #[error("`{}` is invalid", .0.display())]
    Invalid(PathBuf, #[source] InvalidSetting),
}

/// A mistake in the settings.
#[derive(Debug, Error)]
pub enum InvalidSetting {
    /// A line number, and the parser's message.
    #[error("line {0}: {1}; correct the TOML syntax")]
    Syntax(usize, String),
    /// The value of `port`.
    #[error("mysql2.port is {0:?}, which is not a port number; set it to the router's `tunnel` port")]
    Port(String),
}

/// Omits the password.
impl fmt::Debug for StoreConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreConfig")
            .field("host", &self.host)
            .field("port", &self.port)
            .finish_non_exhaustive()
    }
}

impl StoreConfig {
    /// Reads `file` and the environment. Returns `None` if the filer uses another store.
    ///
    /// # Errors
    /// If the file is unreadable or invalid.
    pub fn load(file: Option<&Path>) -> Result<Option<Self>, StoreConfigError> {
        let path = || file.unwrap_or_else(|| Path::new(FILE_NAME)).to_owned();
        let text = file
            .map(fs::read_to_string)
            .transpose()
            .map_err(|error| StoreConfigError::Read(path(), error))?;
        let variables =
            env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Self::parse(&text.unwrap_or_default(), variables).map_err(|error| StoreConfigError::Invalid(path(), error))
    }

    fn parse(
        text: &str,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Option<Self>, InvalidSetting> {
        // The parser's own report quotes the line, which may hold the password.
        let file = text.parse::<Table>().map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start));
            let line = before.unwrap_or_default().split('\n').count();
            InvalidSetting::Syntax(line, error.message().to_owned())
        })?;
        let section = file.iter().find(|(name, _)| name.eq_ignore_ascii_case("mysql2"));
        let mut settings = BTreeMap::new();
        for (name, value) in section.and_then(|(_, it)| it.as_table()).into_iter().flatten() {
            let value = match value {
                Value::String(text) => text.clone(),
                Value::Integer(number) => number.to_string(),
                Value::Boolean(flag) => flag.to_string(),
                _ => continue,
            };
            settings.insert(name.to_lowercase(), value);
        }
        for (name, value) in variables {
            if let Some(name) = name.strip_prefix(ENV_PREFIX).filter(|_| !value.is_empty()) {
                settings.insert(name.to_lowercase(), value);
            }
        }
        let mut take = |name: &str| settings.remove(name).unwrap_or_default();
        if !matches!(take("enabled").to_lowercase().as_str(), "true" | "t" | "1") {
            return Ok(None);
        }
        let (host, port) = (take("hostname"), take("port"));
        Ok(Some(Self {
            host: match host.trim_matches(['[', ']']) {
                "" => "localhost".to_owned(),
                host => host.to_owned(),
            },
            port: port.parse().map_err(|_| InvalidSetting::Port(port))?,
            create_table: take("createtable"),
            user: take("username"),
            password: take("password"),
            database: take("database"),
        }))
    }

    /// Options for a connection with the filer's account.
    pub(super) fn options(&self) -> Opts {
        let builder = OptsBuilder::default()
            .ip_or_hostname(&self.host)
            .tcp_port(self.port)
            .user(Some(&self.user))
            .pass(Some(&self.password))
            .db_name(Some(&self.database))
            .prefer_socket(false);
        builder.into()
    }
}

/// The file that `weed` loads when it is started with `command`.
#[must_use]
pub fn locate(command: &[String]) -> Option<PathBuf> {
    locate_named(command, FILE_NAME)
}

/// The path of the configuration file `name` that `weed` loads when it is started with `command`.
pub(super) fn locate_named(command: &[String], name: &str) -> Option<PathBuf> {
    let home = env::home_dir();
    let chosen = config_dir(command).map(|dir| match (Path::new(dir).strip_prefix("~"), &home) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => PathBuf::from(dir),
    });
    let dirs = [
        chosen,
        Some(".".into()),
        home.map(|home| home.join(".seaweedfs")),
        Some("/usr/local/etc/seaweedfs".into()),
        Some("/etc/seaweedfs".into()),
    ];
    let mut files = dirs.into_iter().flatten().map(|dir| dir.join(name));
    files.find(|file| file.is_file())
}

fn config_dir(command: &[String]) -> Option<&str> {
    command.iter().enumerate().find_map(|(nth, word)| {
        match word
            .strip_prefix('-')?
            .trim_start_matches('-')
            .strip_prefix("config_dir")?
        {
            "" => command.get(nth + 1).map(String::as_str),
            rest => rest.strip_prefix('='),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_overrides_the_file() {
        let file = quorate_seaweedfs::store::settings("seaweedfs", "db", 3308, "secret");
        let with = |name: &str, value: &str| StoreConfig::parse(&file, [(name.to_owned(), value.to_owned())]);
        let config = with("WEED_MYSQL2_PORT", "7").unwrap().unwrap();
        assert_eq!((config.host.as_str(), config.port), ("db", 7));
        assert!(with("WEED_MYSQL2_ENABLED", "false").unwrap().is_none());
        assert!(with("WEED_MYSQL2_PORT", "70000").is_err());
        assert!(StoreConfig::parse("[leveldb2]\nenabled = true", []).unwrap().is_none());
    }

    #[test]
    fn a_syntax_error_does_not_reveal_the_password() {
        let error = StoreConfig::parse("[mysql2]\npassword = \"secret", []).unwrap_err();
        let text = format!("{error} {error:?}");
        assert!(text.contains("line 2") && !text.contains("secret"), "{text}");
    }

    #[test]
    fn both_spellings_of_config_dir_are_read() {
        for command in ["weed -config_dir=/c filer", "weed --config_dir /c filer"] {
            let words: Vec<String> = command.split(' ').map(str::to_owned).collect();
            assert_eq!(config_dir(&words), Some("/c"));
        }
    }
}
