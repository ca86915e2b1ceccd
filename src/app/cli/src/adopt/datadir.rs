//! `adopt --datadir`: starts a cluster from a stopped server's directory or a prepared backup.

use std::path::Path;

use quorate_agent::{AdoptError, Config, adopt_datadir};
use quorate_deploy::config::read_checked;
use quorate_model::Bytes;
use quorate_output::{Console, Exit, Problem};
use serde_json::json;

pub(super) async fn run(dir: &Path, config: &Path, dry_run: bool, console: &Console) -> anyhow::Result<Exit> {
    let config: Config = read_checked(config)?;
    if !console.json {
        console.remark(format_args!("checking and copying {}", dir.display()));
    }
    let what = format!("node {}: cannot adopt {}", config.node, dir.display());
    let adopted = match Box::pin(adopt_datadir(&config, dir, dry_run)).await {
        Ok(adopted) => adopted,
        Err(AdoptError::Obstacles(obstacles)) => {
            if console.json {
                console.document(&json!({ "dry_run": dry_run, "obstacles": obstacles }))?;
            } else {
                for obstacle in &obstacles {
                    console.line(format_args!("obstacle: {obstacle}"));
                }
            }
            let hint = "nothing was changed; remove the obstacles and repeat the command";
            return Err(Problem::new(what, hint).exiting(Exit::Refused).into());
        }
        Err(error @ AdoptError::Node(_)) => return Err(Problem::new(what, "").because(error).into()),
        Err(error @ AdoptError::Copy(_)) => {
            let hint = "the directory is unchanged. It must be readable and cleanly shut down, and `server.include` needs the old \
                        server's page size, encryption and plugin settings";
            return Err(Problem::new(what, hint).because(error).into());
        }
    };
    if console.json {
        console.document(&json!({ "dry_run": dry_run, "obstacles": [], "adopted": adopted }))?;
        return Ok(Exit::Ok);
    }
    for note in &adopted.notes {
        console.line(format_args!("note: {note}"));
    }
    let (size, target) = (Bytes(adopted.bytes), adopted.datadir.display());
    if dry_run {
        console.line(format_args!(
            "dry run: no obstacles; {size} would be copied to {target}"
        ));
    } else {
        console.line(format_args!("copied {size} to {target}"));
        console.line(
            "Start the supervisors and all agents. The cluster opens once every node has a copy; see `quorate status`.",
        );
    }
    Ok(Exit::Ok)
}
