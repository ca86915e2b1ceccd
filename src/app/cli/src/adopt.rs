//! `adopt`: brings an existing MariaDB server's data into a tier.

mod datadir;
mod live;
mod maxscale;

use std::path::{Path, PathBuf};

use quorate_deploy::kubernetes::Adoption;
use quorate_output::{Console, Exit, Problem};

use super::global::Global;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct AdoptOptions {
    /// Seed a new cluster from a stopped server's data directory or a prepared backup
    #[arg(long, value_name = "DIR", requires = "config", conflicts_with_all = ["from", "cutover", "maxscale", "backup", "restart"])]
    datadir: Option<PathBuf>,
    /// With --datadir: the configuration of the agent that receives the data
    #[arg(long, value_name = "FILE", requires = "datadir")]
    config: Option<PathBuf>,
    /// Translate a maxscale.cnf; with --source-user, also migrate its primary
    #[arg(long, value_name = "FILE")]
    maxscale: Option<PathBuf>,
    /// Run the migration in a pod of the tier that `quorate manifests` has written to this folder
    #[arg(long, value_name = "DIR", requires = "source_user", conflicts_with_all = ["datadir", "backup", "to", "admin_password_file"])]
    kubernetes: Option<PathBuf>,
    /// List every obstacle and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    live: live::LiveOptions,
}

pub(super) async fn run(console: Console, global: &Global, options: AdoptOptions) -> anyhow::Result<Exit> {
    if let (Some(directory), Some(config)) = (&options.datadir, &options.config) {
        return Box::pin(datadir::run(directory, config, options.dry_run, &console)).await;
    }
    let translation = options.maxscale.as_deref().map(maxscale::read).transpose()?;
    if let Some(directory) = &options.kubernetes {
        return Box::pin(in_pod(console, global, directory, &options)).await;
    }
    if let Some(translation) = translation.as_ref().filter(|_| !console.json) {
        maxscale::print(console, translation);
    }
    match translation {
        _ if options.live.is_requested() => {
            Box::pin(live::run(
                console,
                global,
                &options.live,
                translation.as_ref(),
                options.dry_run,
            ))
            .await
        }
        Some(translation) if console.json => console.document(&translation).map(|()| Exit::Ok),
        Some(_) => Ok(Exit::Ok),
        None => Err(Problem::usage(
            "nothing to adopt",
            "give --from HOST:PORT, --datadir DIR or --maxscale FILE",
        )
        .into()),
    }
}

async fn in_pod(console: Console, global: &Global, directory: &Path, options: &AdoptOptions) -> anyhow::Result<Exit> {
    if console.json {
        return Err(Problem::usage("--kubernetes prints a pod's log, which is not JSON", "leave out --json").into());
    }
    let mut adoption = Adoption {
        action: if options.dry_run {
            "check"
        } else {
            options.live.action()
        },
        cluster: global.cluster.clone(),
        arguments: options.live.arguments(),
        files: [("source-password-file", options.live.source_password()?)].into(),
    };
    adoption
        .arguments
        .extend(options.dry_run.then(|| "--dry-run".to_owned()));
    if let Some(path) = &options.maxscale {
        adoption.files.insert("maxscale", maxscale::text(path)?);
    }
    quorate_deploy::install::adopt::run(console, directory, &adoption).await
}

fn read_text(path: &Path) -> Result<String, Problem> {
    std::fs::read(path)
        .and_then(|bytes| quorate_deploy::config::decode(&bytes))
        .map_err(|error| unreadable(path, error))
}

fn unreadable(path: &Path, error: std::io::Error) -> Problem {
    Problem::usage(
        format!("cannot read `{}`", path.display()),
        "check the path and its permissions",
    )
    .because(error)
}
