//! `init`: generates the set-up for plain hosts.

use std::path::{Path, PathBuf};

use quorate_deploy::hosts::{self, Generated};
use quorate_deploy::site::hosts_yaml::FILE;
use quorate_output::{Console, Exit, Problem};
use serde_json::json;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct InitOptions {
    /// The directory with hosts.yaml; an example is written if that file is missing
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Allow the settings to remove this cluster from the site; its data stays on the disks. Repeat it for several
    #[arg(long, value_name = "NAME")]
    remove_cluster: Vec<String>,
}

pub(super) fn run(console: Console, options: &InitOptions) -> anyhow::Result<Exit> {
    let (dir, settings) = (&options.dir, options.dir.join(FILE));
    if dir.is_file() {
        let remedy = format!("name the directory that contains {FILE}");
        return Err(Problem::usage(format!("`{}` is a file", dir.display()), remedy).into());
    }
    if settings.exists() {
        let generated = hosts::generate(dir, &options.remove_cluster)?;
        if console.json {
            console.document(&generated)?;
        } else {
            show(console, dir, &generated);
        }
    } else {
        hosts::write_example(dir, &options.remove_cluster)?;
        if console.json {
            console.document(&json!({"example": settings.to_string_lossy()}))?;
        } else {
            console.line(format_args!(
                "wrote {}; enter your hosts there and run this command again",
                settings.display()
            ));
        }
    }
    Ok(Exit::Ok)
}

fn show(console: Console, dir: &Path, generated: &Generated) {
    for (host, units) in &generated.hosts {
        let roles = Vec::from_iter(
            units
                .iter()
                .map(|unit| unit.trim_start_matches("quorate-").trim_end_matches(".service")),
        );
        console.line(format_args!(
            "{}: {}",
            dir.join("hosts").join(host).display(),
            roles.join(", ")
        ));
    }
    console.remark("copy each directory to its host, and run `sh install.sh` in it as root");
    console.remark(format_args!(
        "then: export QUORATE_API={} QUORATE_CA={} QUORATE_TOKEN_FILE={}; quorate status",
        generated.api.join(","),
        generated.ca.display(),
        generated.token_file.display()
    ));
    console.remark(format_args!(
        "keep {}: it has the passwords and the CA key",
        dir.join("secrets").display()
    ));
    if let Some(key) = &generated.backup_key {
        console.remark(format_args!(
            "store a copy of {} off site: backups cannot be restored without it",
            key.display()
        ));
    }
}
