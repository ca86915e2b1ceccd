//! Translates a `maxscale.cnf`. Values of unknown parameters are never shown, because they may be passwords.

use std::collections::BTreeMap;

use configparser::ini::Ini;
use serde::Serialize;
use serde_json::{Value, json};

use crate::endpoint::Address;
use crate::error::Error;

/// Service parameters with a duration, and the router's setting in milliseconds.
const DURATIONS: [(&str, &str, &str); 7] = [
    ("delayed_retry_timeout", "limits", "hold_wait_ms"),
    ("causal_reads_timeout", "reads", "causal_wait_ms"),
    ("max_replication_lag", "reads", "max_lag_ms"),
    ("max_slave_replication_lag", "reads", "max_lag_ms"),
    ("persistmaxtime", "pool", "keep_ms"),
    ("idle_session_pool_time", "pool", "idle_ms"),
    ("multiplex_timeout", "pool", "wait_ms"),
];
const COUNTS: [(&str, &str, &str); 3] = [
    ("max_connections", "limits", "max_connections"),
    ("persistpoolmax", "pool", "idle_max"),
    ("max_routing_connections", "pool", "max_backends"),
];
/// Monitor parameters that can promote a replica or make the fenced source writable.
const AUTOMATION: [&str; 5] = [
    "auto_failover",
    "auto_rejoin",
    "enforce_writable_master",
    "enforce_simple_topology",
    "switchover_on_low_disk_space",
];
/// Parameters that only connect the objects of the file.
const STRUCTURE: &str =
    "type address port socket protocol service router router_options module servers targets cluster filters";
const BUILT_IN: &str = "user password replication_user replication_password monitor_interval failcount enforce_read_only_slaves \
    cooperative_monitoring_locks master_failure_mode master_reconnection delayed_retry retry_failed_reads lazy_connect \
    transaction_replay transaction_replay_checksum transaction_replay_safe_commit use_sql_variables_in max_sescmd_history \
    prune_sescmd_history strict_multi_stmt strict_sp_calls strict_tmp_tables connection_keepalive";

type Section = BTreeMap<String, String>;

/// What a MaxScale configuration means for Quorate.
#[derive(Debug, Default, Serialize)]
pub struct Translation {
    /// The servers' addresses, by name.
    pub servers: BTreeMap<String, String>,
    /// Settings for the router's configuration, by section and key.
    pub router: BTreeMap<&'static str, BTreeMap<&'static str, Value>>,
    /// Enabled parameters that must be off before a cutover.
    pub automation: Vec<String>,
    /// Parameters that Quorate needs no setting for.
    pub built_in: Vec<String>,
    /// Objects and parameters that are not carried over.
    pub no_equivalent: Vec<String>,
}

/// Translates the text of a configuration.
///
/// # Errors
/// It is malformed or has no server.
pub fn translate(text: &str) -> Result<Translation, Error> {
    let invalid = |problem: String| Error::refused(problem, "correct the file; `maxscale --config-check` validates it");
    let sections = parse(text).map_err(invalid)?;
    let mut translation = Translation::default();
    for (name, section) in &sections {
        translation
            .section(name, section, &sections)
            .map_err(|problem| invalid(format!("[{name}] {problem}")))?;
    }
    if translation.servers.is_empty() {
        return Err(Error::refused(
            "no section has type=server",
            "export the running configuration with `maxscale --export-config=FILE`",
        ));
    }
    Ok(translation)
}

fn parse(text: &str) -> Result<BTreeMap<String, Section>, String> {
    let mut ini = Ini::new_cs();
    ini.set_multiline(true);
    let mut sections = BTreeMap::new();
    for (name, entries) in ini.read(text.replace("\r\n", "\n").replace('\r', "\n"))? {
        let mut section = Section::new();
        for (key, value) in entries {
            let value = value.ok_or_else(|| format!("[{name}] has a line without `=`"))?;
            if value.lines().skip(1).any(|line| line.contains('=')) {
                return Err(format!(
                    "[{name}] has an indented parameter, which continues the value of {key}"
                ));
            }
            section.insert(key.to_lowercase(), value.trim().trim_matches(['"', '\'']).to_owned());
        }
        sections.insert(name, section);
    }
    let mut resolved = sections.clone();
    for (name, section) in &mut resolved {
        let includes = section.remove("@include").unwrap_or_default();
        for include in includes
            .rsplit(',')
            .map(str::trim)
            .filter(|include| !include.is_empty())
        {
            for (key, value) in sections
                .get(include)
                .ok_or_else(|| format!("[{name}] includes the unknown section {include}"))?
            {
                section.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
    }
    Ok(resolved)
}

impl Translation {
    fn section(&mut self, name: &str, section: &Section, all: &BTreeMap<String, Section>) -> Result<(), String> {
        let (module, router) = (word(section, "module"), word(section, "router"));
        match word(section, "type").as_str() {
            "include" => return Ok(()),
            "server" => {
                let address = match (section.get("address"), section.get("socket")) {
                    (Some(host), _) => Address::Tcp(host.clone(), port(section)?.unwrap_or(3306)).to_string(),
                    (None, Some(socket)) => socket.clone(),
                    (None, None) => return Err("has neither address nor socket".to_owned()),
                };
                self.servers.insert(name.to_owned(), address);
            }
            "listener" => self.listener(name, section, all)?,
            "filter" if module == "hintfilter" => self.built_in.push(format!("[{name}] hintfilter")),
            "monitor" if matches!(module.as_str(), "mariadbmon" | "mysqlmon") => {}
            "service" if listener_kind(section).is_some() => {}
            "" if name.eq_ignore_ascii_case("maxscale") => {}
            kind @ ("filter" | "monitor" | "service") => {
                self.no_equivalent.push(format!("[{name}] {kind} {module}{router}"));
                return Ok(());
            }
            _ => return Err("needs a type: server, monitor, service, listener, filter or include".to_owned()),
        }
        for key in section
            .keys()
            .filter(|key| !STRUCTURE.split(' ').any(|known| known == key.as_str()))
        {
            let value = word(section, key);
            self.parameter(format!("[{name}] {key}"), key, &value)
                .map_err(|expected| format!("{key}={value}: expected {expected}"))?;
        }
        Ok(())
    }

    fn listener(&mut self, name: &str, section: &Section, all: &BTreeMap<String, Section>) -> Result<(), String> {
        let service = section
            .get("service")
            .and_then(|service| all.get(service))
            .ok_or("names no existing service")?;
        let protocol = word(section, "protocol");
        let sql = protocol.is_empty() || protocol.starts_with("mariadb") || protocol.starts_with("mysql");
        match (listener_kind(service), port(section)?) {
            // A router runs beside its application.
            (Some(kind), Some(port)) if sql => self.set(
                &format!("[{name}] port"),
                "listen",
                kind,
                json!(format!("127.0.0.1:{port}")),
            ),
            _ => self.no_equivalent.push(format!("[{name}] listener")),
        }
        Ok(())
    }

    fn parameter(&mut self, origin: String, key: &str, value: &str) -> Result<(), &'static str> {
        let number = if let Some(entry) = DURATIONS.iter().find(|entry| entry.0 == key) {
            Some((*entry, milliseconds(value).ok_or("a duration such as 500ms or 10s")?))
        } else if let Some(entry) = COUNTS.iter().find(|entry| entry.0 == key) {
            Some((*entry, value.parse::<i64>().map_err(|_| "an integer")?))
        } else {
            None
        };
        match (key, number) {
            (_, Some(((_, group, setting), number @ 1..))) => self.set(&origin, group, setting, json!(number)),
            (_, Some(_)) => self
                .no_equivalent
                .push(format!("{origin}={value} (the router's default applies)")),
            ("causal_reads", _) => {
                let level = match (value, boolean(value)) {
                    ("none", _) | (_, Ok(false)) => "none",
                    ("local" | "fast", _) | (_, Ok(true)) => "session",
                    // MaxScale's `global` covers all applications, which here have a router each.
                    ("global" | "fast_global" | "universal" | "fast_universal", _) => "cluster",
                    _ => return Err("none, local, global, universal or one of their fast variants"),
                };
                self.set(&origin, "reads", "causal", json!(level));
            }
            ("master_accept_reads", _) => self.set(
                &origin,
                "reads",
                "primary",
                json!(if boolean(value)? { "share" } else { "fallback" }),
            ),
            ("proxy_protocol", _) => self.set(
                &origin,
                "server",
                "proxy_protocol",
                json!(if boolean(value)? { "v1" } else { "none" }),
            ),
            _ if AUTOMATION.contains(&key) => self.automation.extend((boolean(value) != Ok(false)).then_some(origin)),
            _ if BUILT_IN.split(' ').any(|known| known == key) => self.built_in.push(origin),
            _ => self.no_equivalent.push(origin),
        }
        Ok(())
    }

    fn set(&mut self, origin: &str, group: &'static str, key: &'static str, value: Value) {
        let settings = self.router.entry(group).or_default();
        if let Some(first) = settings.get(key).filter(|first| **first != value) {
            self.no_equivalent.push(format!(
                "{origin} ({group}.{key} is already {first}; use another router for {value})"
            ));
        } else {
            settings.insert(key, value);
        }
    }
}

fn word(section: &Section, key: &str) -> String {
    section.get(key).map(|value| value.to_lowercase()).unwrap_or_default()
}

fn port(section: &Section) -> Result<Option<u16>, String> {
    let parse = |text: &String| {
        text.parse()
            .ok()
            .filter(|port: &u16| *port > 0)
            .ok_or_else(|| format!("port={text}: expected 1 to 65535"))
    };
    section.get("port").map(parse).transpose()
}

/// The router's listener that behaves like a service.
fn listener_kind(service: &Section) -> Option<&'static str> {
    match word(service, "router").as_str() {
        "readwritesplit" => Some("rw"),
        "readconnroute" if matches!(word(service, "router_options").as_str(), "master" | "primary") => Some("tunnel"),
        "readconnroute" => Some("ro"),
        _ => None,
    }
}

fn boolean(value: &str) -> Result<bool, &'static str> {
    match value {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err("true or false"),
    }
}

/// A number without a unit is in seconds.
fn milliseconds(value: &str) -> Option<i64> {
    match value.parse::<i64>() {
        Ok(seconds) => seconds.checked_mul(1000),
        Err(_) => value.parse::<jiff::SignedDuration>().ok()?.as_millis().try_into().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "[db1]\ntype=server\naddress=::1\n\
        [base]\ntype=include\nauto_failover=safe\nauto_rejoin=on\n\
        [mon]\ntype=monitor\nmodule=mariadbmon\n@include=base\nauto_rejoin=off\npassword=hunter2\n\
        [split]\ntype=service\nrouter=readwritesplit\nservers=db1,\n  db2\ncausal_reads=local\nmax_replication_lag=2s\nother=hunter2\n\
        [l1]\ntype=listener\nservice=split\nport=4006\n\
        [cache]\ntype=filter\nmodule=cache\n";

    #[test]
    fn settings_are_translated_and_the_rest_is_listed_without_values() {
        let translation = translate(FILE).unwrap();
        assert_eq!(translation.servers["db1"], "[::1]:3306");
        let router = json!({"listen": {"rw": "127.0.0.1:4006"}, "reads": {"causal": "session", "max_lag_ms": 2000}});
        assert_eq!(json!(translation.router), router);
        assert_eq!(translation.automation, ["[mon] auto_failover"]);
        assert_eq!(translation.no_equivalent, ["[cache] filter cache", "[split] other"]);
        assert!(!format!("{translation:?}").contains("hunter2"));
    }

    #[test]
    fn errors_name_the_section() {
        for (old, new, problem) in [
            ("2s", "soon", "[split] max_replication_lag=soon"),
            ("4006", "70000", "[l1] port=70000"),
            ("service=split", "service=x", "[l1] names no existing service"),
            ("auto_rejoin=off", " auto_rejoin=on", "[mon] has an indented parameter"),
        ] {
            let error = translate(&FILE.replace(old, new)).unwrap_err();
            assert!(error.problem.starts_with(problem), "{error}");
        }
    }
}
