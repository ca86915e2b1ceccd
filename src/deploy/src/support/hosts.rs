//! The sources on one host or in a lab, as its configuration files and systemd units name them.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_output::Problem;
use serde_json::Value;

use super::plan::Plan;
use super::source::{Format, LOG_LINES, Origin, read_file};
use crate::kubernetes::inspect::{items, text};

/// A unit in an earlier directory replaces one in a later.
const UNIT_DIRS: [&str; 2] = ["/etc/systemd/system", "/usr/lib/systemd/system"];
const FILES_MAX: usize = 1000;
const VERSIONS: [(&str, &str); 5] = [
    ("kernel", "uname -snrm"),
    ("system", "cat /etc/os-release"),
    ("mariadb", "mariadbd --version"),
    ("redis", "redis-server --version"),
    ("seaweedfs", "weed version"),
];

/// Where this machine's part of a tier is.
#[derive(Debug)]
pub struct Host {
    /// The directory with the roles' configuration files.
    pub config_dir: PathBuf,
    /// The directory of a lab, which has log files instead of systemd units.
    pub lab: Option<PathBuf>,
    /// The `quorate` program, and the options with which it reaches the supervisors.
    pub quorate: Vec<String>,
}

pub(super) fn plan(host: &Host) -> Result<Plan, Problem> {
    let dir = &host.config_dir;
    fs::read_dir(dir).map_err(|error| {
        let remedy = "run this as root on a host of the tier, or give --config-dir, --kubernetes or --lab";
        Problem::usage(format!("cannot read `{}`", dir.display()), remedy).because(error)
    })?;
    let mut plan = Plan::default();
    plan.add_reports(&host.quorate);
    for (name, command) in VERSIONS {
        plan.add(
            format!("versions/{name}.txt"),
            Format::Text,
            Origin::command(command.split(' ')),
        );
    }
    plan.add("disks.txt", Format::Text, Origin::command(["df", "-h", "-l"]));
    add_secrets(&mut plan, dir);
    add_configuration(&mut plan, dir);
    for path in files(dir, 1).iter().filter(|it| extension(it) == "yaml") {
        add_role(&mut plan, dir, path);
    }
    if let Some(lab) = &host.lab {
        add_secrets(&mut plan, &lab.join("secrets"));
        for path in files(&lab.join("log"), 1)
            .into_iter()
            .filter(|it| extension(it) == "log")
        {
            let data = lab.join("data").join(stem(&path));
            let has_server = ["redis.conf", "security.toml"].iter().any(|it| data.join(it).exists());
            let format = if has_server { Format::ServerLog } else { Format::Log };
            plan.add(format!("logs/{}.log", stem(&path)), format, Origin::File(path));
        }
    } else {
        add_units(&mut plan);
    }
    Ok(plan)
}

/// Only the file types that Quorate reads or generates. The others are passwords, keys and scripts that contain them.
pub(super) fn add_configuration(plan: &mut Plan, dir: &Path) {
    for path in files(dir, 2) {
        let format = match extension(&path) {
            "yaml" => Format::Yaml,
            "conf" | "cnf" => Format::Text,
            _ => continue,
        };
        plan.add(
            format!("config/{}", path.strip_prefix(dir).unwrap_or(&path).display()),
            format,
            Origin::File(path),
        );
    }
}

fn add_role(plan: &mut Plan, dir: &Path, path: &Path) {
    let content = crate::config::decode(&read_file(path).unwrap_or_default()).unwrap_or_default();
    let (config, role): (Value, _) = (serde_saphyr::from_str(&content).unwrap_or_default(), stem(path));
    add_named_secrets(plan, dir, &config);
    if let Some(home) = config["server"]["home"].as_str() {
        plan.add(
            format!("logs/{role}.mariadbd.log"),
            Format::ServerLog,
            Origin::File(dir.join(home).join("mariadbd.log")),
        );
    }
    let registry = config.get("tokens").map(|_| &config["listen"]);
    let mut listeners = [&config["metrics"]["listen"], &config["listen"]["admin"]]
        .into_iter()
        .chain(registry);
    if let Some(address) = listeners.find_map(Value::as_str) {
        add_metrics(plan, &role, address);
    } else if let Some(own) = items(&config["peers"]).iter().find(|it| it["id"] == config["id"]) {
        let (url, ca) = (
            format!("{}/metrics", text(&own["api"])),
            Some(dir.join(text(&config["tls"]["ca"]))),
        );
        plan.add(format!("metrics/{role}.txt"), Format::Metrics, Origin::Http { url, ca });
    }
}

fn add_units(plan: &mut Plan) {
    let mut units = Vec::from_iter(UNIT_DIRS.iter().flat_map(|dir| files(Path::new(dir), 1)));
    units.retain(|it| stem(it).starts_with("quorate-") && extension(it) == "service");
    units.sort_by_key(|it| stem(it));
    units.dedup_by_key(|it| stem(it));
    for path in units {
        let (unit, content) = (stem(&path), fs::read_to_string(&path).unwrap_or_default());
        if let Some(address) = content
            .split_whitespace()
            .find_map(|it| it.strip_prefix("--metrics-listen="))
        {
            add_metrics(plan, &unit, address);
        }
        let journal = Origin::command([
            "journalctl",
            "--output=cat",
            &format!("--lines={LOG_LINES}"),
            "--unit",
            &unit,
        ]);
        let format = Format::of_output(&Vec::from_iter(content.split_whitespace()));
        plan.add(format!("logs/{unit}.log"), format, journal);
        plan.add(format!("config/{unit}.service"), Format::Text, Origin::File(path));
    }
    plan.add(
        "units.txt",
        Format::Text,
        Origin::command(["systemctl", "list-units", "--all", "--plain", "quorate-*"]),
    );
}

fn add_metrics(plan: &mut Plan, role: &str, listener: &str) {
    let url = format!("http://{listener}/metrics")
        .replace("//0.0.0.0:", "//127.0.0.1:")
        .replace("[::]", "[::1]");
    plan.add(
        format!("metrics/{role}.txt"),
        Format::Metrics,
        Origin::Http { url, ca: None },
    );
}

fn add_named_secrets(plan: &mut Plan, dir: &Path, config: &Value) {
    for (key, value) in config.as_object().into_iter().flatten() {
        match value.as_str() {
            Some(path) if key == "secrets_dir" || key.ends_with("_file") => add_secrets(plan, &dir.join(path)),
            _ => add_named_secrets(plan, dir, value),
        }
    }
    items(config).iter().for_each(|it| add_named_secrets(plan, dir, it));
}

pub(super) fn add_secrets(plan: &mut Plan, path: &Path) {
    for file in files(path, 3) {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        plan.add_secret(&name, &read_file(&file).unwrap_or_default());
    }
}

/// `path` if it is a file, or the files up to `depth` levels below it.
fn files(path: &Path, depth: u8) -> Vec<PathBuf> {
    let mut found = Vec::from_iter(path.is_file().then(|| path.to_owned()));
    if depth > 0 {
        let entries = fs::read_dir(path).into_iter().flatten().flatten();
        found.extend(entries.flat_map(|it| files(&it.path(), depth - 1)).take(FILES_MAX));
    }
    found.sort();
    found
}

fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().display().to_string()
}

fn extension(path: &Path) -> &str {
    path.extension().and_then(|it| it.to_str()).unwrap_or_default()
}
