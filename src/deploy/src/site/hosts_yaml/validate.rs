//! Rejects settings that parse but cannot work. Names and addresses end up in paths, units and scripts.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::path::Path;

use quorate_output::Problem;

use super::resolve::repository;
use super::settings::{Backup, FILE, Settings, invalid, server_id};
use crate::server_settings::{check_appendfsync, check_settings, refuse_redis};

/// With its role, a name must fit into the 64 characters of a certificate's common name.
const NAME_MAX: usize = 32;
/// Keeps all ports below those that Kubernetes and the kernel assign.
const PORT_OFFSET_MAX: u16 = 9999;
/// Paths that the worker's unit hides or makes read-only, or that a reboot empties.
const UNUSABLE_PATHS: [&str; 8] = ["/boot", "/etc", "/home", "/root", "/run", "/tmp", "/usr", "/var/tmp"];

pub(crate) fn validate(settings: &Settings) -> Result<(), Problem> {
    name("name", &settings.name)?;
    if [Settings::REDIS, Settings::SEAWEEDFS].contains(&settings.name.as_str()) {
        return Err(invalid(
            format!("name `{}` is reserved", settings.name),
            "choose another name",
        ));
    }
    let mut addresses = BTreeMap::new();
    for (host, address) in &settings.hosts {
        name("hosts", host)?;
        if !is_address(address) {
            return Err(invalid(
                format!("hosts.{host} is {address:?}"),
                "write the IPv4 address or DNS name at which the other hosts reach it, without a port",
            ));
        }
        if let Some(other) = addresses.insert(address.to_ascii_lowercase(), host) {
            return Err(invalid(
                format!("hosts {other} and {host} have the same address, {address}"),
                "list each machine once. To try Quorate on one machine, use `quorate lab up`",
            ));
        }
    }
    if let Some((field, problem)) = settings
        .inference
        .as_ref()
        .and_then(quorate_router::InferenceSide::invalid_field)
    {
        return Err(invalid(format!("{field} {problem}"), "see docs/inference-router.md"));
    }
    if let Some(problem) = settings.notify.as_ref().and_then(|it| it.check().err()) {
        return Err(invalid(problem, "see docs/availability.md"));
    }
    if settings.port_offset > PORT_OFFSET_MAX {
        return Err(invalid(
            format!("port_offset is {}", settings.port_offset),
            &format!("use 0 to {PORT_OFFSET_MAX}"),
        ));
    }
    host_list(settings, "supervisors", &settings.supervisors, 3..=3)?;
    host_list(settings, "routers", &settings.routers, 1..=1000)?;
    engines(settings)?;
    accounts(settings)?;
    settings.backup.iter().try_for_each(|it| worker(settings, it))
}

fn accounts(settings: &Settings) -> Result<(), Problem> {
    let has_engines = [
        settings.mariadb.is_some(),
        settings.redis.is_some(),
        settings.seaweedfs.is_some(),
    ];
    crate::site::accounts::check(&settings.accounts, has_engines).map_err(|(what, remedy)| invalid(what, remedy))?;
    let mut accounts = settings.accounts.iter();
    match accounts.find(|(_, it)| it.namespace.is_some() || it.sidecar.is_some() || !it.clusters.is_empty()) {
        Some((name, _)) => Err(invalid(
            format!("accounts.{name} has a key for Kubernetes"),
            "remove `namespace`, `sidecar` and `clusters`",
        )),
        None => Ok(()),
    }
}

fn engines(settings: &Settings) -> Result<(), Problem> {
    if let Some(mariadb) = &settings.mariadb {
        host_list(settings, "mariadb.hosts", &mariadb.hosts, 1..=9)?;
        size("mariadb.buffer_pool_mib", mariadb.buffer_pool_mib, 32..=16 << 20, "MiB")?;
        let mut ids = BTreeMap::new();
        for host in &mariadb.hosts {
            if let Some(other) = ids.insert(server_id(host), host) {
                return Err(invalid(
                    format!("{other} and {host} would get the same server_id"),
                    "rename the newer host",
                ));
            }
        }
        if let Some(path) = mariadb.include.as_ref().filter(|path| !path.starts_with('/')) {
            return Err(invalid(
                format!("mariadb.include is {path:?}"),
                "write its absolute path on the MariaDB hosts",
            ));
        }
    } else if settings.seaweedfs.is_some() {
        return Err(invalid(
            "seaweedfs needs mariadb for the filers' metadata",
            "add `mariadb`, or set up another store as in docs/seaweedfs.md",
        ));
    } else if settings.redis.is_none() {
        return Err(invalid(
            "no engine is configured",
            "add `mariadb: {hosts: [...]}` or `redis: {hosts: [...]}`",
        ));
    }
    if let Some(redis) = &settings.redis {
        host_list(settings, "redis.hosts", &redis.hosts, 3..=45)?;
        size("redis.maxmemory_mib", redis.maxmemory_mib, 16..=16 << 20, "MiB")?;
        if !(1..=2).contains(&redis.replicas) {
            return Err(Problem::usage(
                format!("{FILE}: redis.replicas is {}", redis.replicas),
                "use 1 or 2",
            ));
        }
        check_settings(FILE, "redis.settings", &redis.settings, refuse_redis)?;
        check_appendfsync(FILE, "redis.settings", &redis.settings)?;
    }
    if let Some(store) = &settings.seaweedfs {
        host_list(settings, "seaweedfs.hosts", &store.hosts, 3..=100)?;
        size("seaweedfs.volume_mib", store.volume_mib, 16..=30_000, "MiB")?;
        size(
            "seaweedfs.min_free_percent",
            store.min_free_percent.unwrap_or(1).into(),
            1..=90,
            "percent",
        )?;
    }
    Ok(())
}

fn worker(settings: &Settings, backup: &Backup) -> Result<(), Problem> {
    host_list(settings, "backup.host", std::slice::from_ref(&backup.host), 1..=1)?;
    repository(settings, backup, false)
        .validate()
        .map_err(|error| invalid(format!("backup: {error}"), ""))?;
    let path = Path::new(&backup.repository);
    if !backup.is_s3() && (path.is_relative() || UNUSABLE_PATHS.iter().any(|it| path.starts_with(it))) {
        return Err(invalid(
            format!("backup.repository is {:?}", backup.repository),
            &format!(
                "write s3://BUCKET/PREFIX, or an absolute path outside {}",
                UNUSABLE_PATHS.join(", ")
            ),
        ));
    }
    Ok(())
}

fn host_list(settings: &Settings, field: &str, hosts: &[String], count: RangeInclusive<usize>) -> Result<(), Problem> {
    let mut seen = BTreeSet::new();
    for host in hosts {
        if !settings.hosts.contains_key(host) {
            return Err(invalid(
                format!("{field} has the unknown host {host:?}"),
                "use a name from `hosts`",
            ));
        }
        if !seen.insert(host) {
            return Err(invalid(format!("{field} has {host} twice"), "list each host once"));
        }
    }
    if count.contains(&hosts.len()) {
        return Ok(());
    }
    let remedy = match count.into_inner() {
        (min, max) if min == max => format!("list exactly {min}"),
        (min, max) => format!("list {min} to {max}"),
    };
    Err(invalid(format!("{field} has {} hosts", hosts.len()), &remedy))
}

fn size(field: &str, value: u32, range: RangeInclusive<u32>, unit: &str) -> Result<(), Problem> {
    if range.contains(&value) {
        return Ok(());
    }
    let (min, max) = range.into_inner();
    Err(invalid(
        format!("{field} is {value}"),
        &format!("use {min} to {max}; the unit is {unit}"),
    ))
}

fn name(field: &str, text: &str) -> Result<(), Problem> {
    let is_lower_case = text.starts_with(|c: char| c.is_ascii_lowercase()) && text == text.to_ascii_lowercase();
    if is_lower_case && is_label(text) && text.len() <= NAME_MAX {
        return Ok(());
    }
    Err(invalid(
        format!("{field}: {text:?} is not a valid name"),
        &format!("use up to {NAME_MAX} of a-z, 0-9 and inner hyphens, starting with a letter"),
    ))
}

fn is_label(text: &str) -> bool {
    (1..=63).contains(&text.len())
        && text.trim_matches('-') == text
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

fn is_address(text: &str) -> bool {
    if text.chars().all(|c| c.is_ascii_digit() || c == '.') {
        return text
            .parse::<Ipv4Addr>()
            .is_ok_and(|ip| !ip.is_unspecified() && !ip.is_loopback());
    }
    text.len() <= 253 && text != "localhost" && text.split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_out_of_range_is_reported_with_its_own_unit() {
        for (setting, remedy) in [
            ("min_free_percent: 95", "use 1 to 90; the unit is percent"),
            ("volume_mib: 1", "use 16 to 30000; the unit is MiB"),
        ] {
            let text = format!(
                "hosts: {{a: a.test, b: b.test, c: c.test}}\nsupervisors: [a, b, c]\nrouters: [a]\nmariadb: {{hosts: [a]}}\n\
                 seaweedfs: {{hosts: [a, b, c], {setting}}}"
            );
            let settings = serde_saphyr::from_str(&text).unwrap();
            assert_eq!(validate(&settings).unwrap_err().remedy, remedy);
        }
    }
}
