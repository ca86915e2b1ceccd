//! `model`: the model registry, its syncer, and the commands that use them.

mod deploy;
mod status;
mod transfer;
mod versions;

use quorate_lab::{Inventory, LabDir};
use quorate_output::{Console, Exit, Problem};
use quorate_registry::client::Client;
use quorate_registry::wire::{Action, Filter};
use quorate_registry::{Error, ErrorCode};

use super::connect::read;
use super::global::Global;
use super::role::{self, RoleOptions};

#[derive(Debug, clap::Args)]
pub(super) struct ModelOptions {
    /// URL of the model registry; with several, any replica that responds is used
    #[arg(
        long,
        global = true,
        env = "QUORATE_REGISTRY",
        value_name = "URL",
        value_delimiter = ',',
        hide_env_values = true
    )]
    registry: Vec<String>,
    #[command(subcommand)]
    verb: ModelVerb,
}

#[derive(Debug, clap::Subcommand)]
enum ModelVerb {
    #[command(flatten)]
    Request(Request),
    /// Run a replica of the model registry
    Serve(RoleOptions),
    /// Run a syncer: loads a pool's models into one Triton
    Sync {
        #[command(flatten)]
        role: RoleOptions,
        /// This pod's name in its pool [default: `pod` in the configuration, or the host name]
        #[arg(long, env = "QUORATE_POD", value_name = "NAME", hide_env_values = true)]
        pod: Option<String>,
        #[command(flatten)]
        host: super::host::HostOptions,
    },
}

#[derive(Debug, clap::Subcommand)]
enum Request {
    /// Store a Triton model directory, or an MLflow model with an ONNX flavour, as a new version; repeat the command to resume
    Push(transfer::PushOptions),
    /// Download and verify a version
    Pull(transfer::PullOptions),
    /// List the stored versions
    List {
        /// Only this model
        name: Option<String>,
    },
    /// Roll out a version, one pod at a time; a failed check rolls it back
    Deploy {
        #[command(flatten)]
        options: deploy::DeployOptions,
        #[command(flatten)]
        versions: deploy::Candidates,
    },
    /// Roll out the version of a model's canary to the other pods
    Promote(deploy::DeployOptions),
    /// Cancel a model's rollout, or else return to its previous version, with the models that were deployed together
    Rollback(deploy::DeployOptions),
    /// Unload a model from all pods of a pool; its versions stay stored
    Undeploy(deploy::DeployOptions),
    /// Show deployments, pods and recent rollouts
    Status {
        /// Only this model
        name: Option<String>,
        /// Only this pool
        #[arg(long)]
        pool: Option<String>,
    },
    /// Delete old versions that no pool serves or can roll back to
    Prune(versions::PruneOptions),
}

pub(super) fn run(console: Console, global: &Global, options: ModelOptions) -> anyhow::Result<Exit> {
    match options.verb {
        ModelVerb::Serve(options) => role::registry(console, &options),
        ModelVerb::Sync {
            role: options,
            pod,
            host,
        } => role::syncer(console, &options, pod, &host),
        ModelVerb::Request(request) => {
            let result =
                client(global, options.registry).and_then(|client| super::block_on(send(console, &client, request)));
            result.map_err(|error| match error.downcast::<Error>() {
                Ok(error) => problem(error).into(),
                Err(other) => other,
            })
        }
    }
}

async fn send(console: Console, client: &Client, request: Request) -> anyhow::Result<Exit> {
    match request {
        Request::Push(options) => transfer::push(console, client, &options).await,
        Request::Pull(options) => transfer::pull(console, client, &options).await,
        Request::List { name } => versions::list(console, client, name).await,
        Request::Deploy { options, versions } => {
            deploy::run(console, client, &options, versions.action(&options)?).await
        }
        Request::Promote(options) => deploy::run(console, client, &options, Action::Promote).await,
        Request::Rollback(options) => deploy::run(console, client, &options, Action::Rollback).await,
        Request::Undeploy(options) => deploy::run(console, client, &options, Action::Undeploy).await,
        Request::Status { name, pool } => status::run(console, client, &Filter { model: name, pool }).await,
        Request::Prune(options) => versions::prune(console, client, options).await,
    }
}

fn client(global: &Global, mut urls: Vec<String>) -> anyhow::Result<Client> {
    let mut token_file = global.token_file.clone();
    if let Some(dir) = global.lab.as_ref().filter(|_| urls.is_empty()) {
        let access = Inventory::require(&LabDir::at(dir)?)?.registry_access();
        let (lab_urls, lab_token) = access.ok_or_else(|| {
            Problem::usage(
                "the lab has no model registry",
                "create a lab with `quorate lab up --triton 2`",
            )
        })?;
        urls = lab_urls;
        token_file.get_or_insert(lab_token);
    }
    let missing = |flag: &str| {
        Problem::usage(
            format!("{flag} is missing"),
            "give --registry and --token-file (or QUORATE_REGISTRY, QUORATE_TOKEN_FILE), or only --lab DIR (or QUORATE_LAB)",
        )
    };
    if urls.is_empty() {
        return Err(missing("--registry").into());
    }
    let token = read(&token_file.ok_or_else(|| missing("--token-file"))?)?;
    let ca = global.ca.as_deref().map(read).transpose()?;
    Ok(Client::new(&urls, &token, ca.as_deref().map(str::as_bytes))?)
}

/// A registry error with its hint and exit code.
pub(super) fn problem(error: Error) -> Problem {
    Problem::new(error.message, error.hint).exiting(match error.code {
        ErrorCode::Invalid | ErrorCode::Unauthenticated => Exit::Usage,
        ErrorCode::Unavailable => Exit::Unreachable,
        ErrorCode::Forbidden | ErrorCode::NotFound | ErrorCode::Conflict => Exit::Refused,
        ErrorCode::MissingChunks | ErrorCode::Corrupt | ErrorCode::Io | ErrorCode::Internal => Exit::Failure,
    })
}
