//! The `[mysql2]` settings of a filer, resolved as `weed` resolves them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::Context as _;
use mysql_async::{Opts, OptsBuilder};
use toml::{Table, Value};

use crate::output::Problem;

pub(super) const FILE_NAME: &str = "filer.toml";
/// Variables with this prefix override the file.
const ENV_PREFIX: &str = "WEED_MYSQL2_";

/// A metadata store with one table per bucket. Not `Debug`, because it holds the password.
pub(super) struct StoreConfig {
    pub(super) host: String,
    pub(super) port: u16,
    /// The statement that creates the table of a new bucket.
    pub(super) create_table: String,
    user: String,
    password: String,
    database: String,
}

impl StoreConfig {
    /// Reads `file` and the environment. Returns `None` if the filer uses another store.
    pub(super) fn load(file: Option<&Path>) -> anyhow::Result<Option<Self>> {
        let context = || format!("reading `{}`", file.unwrap_or_else(|| Path::new(FILE_NAME)).display());
        let text = file.map(fs::read_to_string).transpose().with_context(context)?;
        let variables =
            env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Self::parse(&text.unwrap_or_default(), variables).with_context(context)
    }

    fn parse(text: &str, variables: impl IntoIterator<Item = (String, String)>) -> Result<Option<Self>, Problem> {
        // The parser's own report quotes the line, which may hold the password.
        let file = text.parse::<Table>().map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start));
            let line = before.unwrap_or_default().split('\n').count();
            Problem::usage(format!("line {line}: {}", error.message()), "correct the TOML syntax")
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
            port: port.parse().map_err(|_| {
                Problem::usage(
                    format!("mysql2.port is {port:?}, which is not a port number"),
                    "set it to the router's `tunnel` port",
                )
            })?,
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
pub(super) fn locate(command: &[String]) -> Option<PathBuf> {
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
    let mut files = dirs.into_iter().flatten().map(|dir| dir.join(FILE_NAME));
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
        let file = quorate_seaweedfs::store::settings("db", 3308, "secret");
        let with = |name: &str, value: &str| StoreConfig::parse(&file, [(name.to_owned(), value.to_owned())]);
        let config = with("WEED_MYSQL2_PORT", "7").unwrap().unwrap();
        assert_eq!((config.host.as_str(), config.port), ("db", 7));
        assert!(with("WEED_MYSQL2_ENABLED", "false").unwrap().is_none());
        assert!(with("WEED_MYSQL2_PORT", "70000").is_err());
        assert!(StoreConfig::parse("[leveldb2]\nenabled = true", []).unwrap().is_none());
    }

    #[test]
    fn a_syntax_error_does_not_reveal_the_password() {
        let error = StoreConfig::parse("[mysql2]\npassword = \"secret", []).err().unwrap();
        let text = format!("{error:?}");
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
