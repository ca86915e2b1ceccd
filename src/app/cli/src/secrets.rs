//! `secrets`: rotates passwords and keys, and keeps them in Kubernetes.

use std::path::PathBuf;

use quorate_deploy::accounts;
use quorate_deploy::install::connect::kubernetes;
use quorate_deploy::install::{rotate, secret_storage};
use quorate_deploy::site::quorate_yaml::load::read_existing;
use quorate_output::{Console, Exit, Problem};

#[derive(Debug, Clone, clap::Args)]
pub(super) struct SecretsOptions {
    #[command(subcommand)]
    verb: Verb,
    /// Only list which Secrets would be written
    #[arg(long, global = true)]
    dry_run: bool,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum Verb {
    /// Replace a password, key or token without an outage: both values work until --finish
    Rotate(rotate::RotateOptions),
    #[command(flatten)]
    Write(WriteVerb),
    /// Create, update and lock the declared accounts, as the site's own unit or Job does
    #[command(hide = true)]
    ApplyAccounts(accounts::ApplyOptions),
}

#[derive(Debug, Clone, clap::Subcommand)]
enum WriteVerb {
    /// Create missing Secrets and renew those that are due, as the tier's own Job does; the first run imports
    /// DIR/secrets
    Make {
        /// The folder that `quorate manifests` has written
        dir: PathBuf,
        /// For the Job, which has only quorate.yaml and would take an existing platform for a new one
        #[arg(long, hide = true)]
        shared_s3_account: bool,
    },
    /// Copy what sidecars need into an application's namespace; repeat it after a change of quorate.yaml
    Share {
        /// The folder that `quorate manifests` has written
        dir: PathBuf,
        /// The application's namespace
        namespace: String,
        /// The MariaDB cluster or `tier` that the sidecar is for; needed where there are several
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
    },
}

pub(super) async fn run(console: Console, options: SecretsOptions) -> anyhow::Result<Exit> {
    match options.verb {
        Verb::Write(verb) => write(console, &verb, options.dry_run).await,
        _ if options.dry_run => Err(Problem::usage("this command has no --dry-run", "omit it").into()),
        Verb::Rotate(options) => rotate::run(console, options).await,
        Verb::ApplyAccounts(options) => accounts::run(console, options).await,
    }
}

async fn write(console: Console, verb: &WriteVerb, dry_run: bool) -> anyhow::Result<Exit> {
    let (WriteVerb::Make { dir, .. } | WriteVerb::Share { dir, .. }) = verb;
    let mut settings = read_existing(dir)?;
    if let (
        WriteVerb::Make {
            shared_s3_account: true,
            ..
        },
        Some(platform),
    ) = (verb, &mut settings.platform)
    {
        platform.own_s3_accounts = Some(false);
    }
    let tier = kubernetes(&settings.namespace).await?;
    let changes = match verb {
        WriteVerb::Make { .. } => secret_storage::plan_changes(&tier, dir, &settings).await?,
        WriteVerb::Share { namespace, cluster, .. } => {
            if !settings
                .applications
                .iter()
                .any(|it| it.starts_with(&format!("{namespace}/")))
            {
                let remedy = format!(
                    "add `{namespace}/*` to `applications` in quorate.yaml, run `quorate manifests`, and install it"
                );
                return Err(Problem::usage(format!("no pod in {namespace} may have a router"), remedy).into());
            }
            let cluster = settings.cluster(cluster.as_deref())?;
            Vec::from_iter(secret_storage::share(&tier, &kubernetes(namespace).await?, cluster).await?)
        }
    };
    let names: Vec<String> = changes.iter().map(|change| change.name.clone()).collect();
    if !dry_run {
        for change in changes {
            change.apply().await?;
        }
    }
    match (console.json, names.is_empty(), dry_run) {
        (true, ..) => console.document(&names)?,
        (_, true, _) => console.line("all Secrets are up to date"),
        (_, _, true) => console.line(format_args!("would write {}", names.join(", "))),
        _ => console.line(format_args!("wrote {}", names.join(", "))),
    }
    Ok(Exit::Ok)
}
