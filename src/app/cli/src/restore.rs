//! `restore`: a table, database, bucket or Redis cluster into the running tier, or a whole new tier.

mod names;
pub(crate) mod new_tier;

use std::path::PathBuf;

use clap::ArgGroup;
use quorate_api::rest::{RestoreRequest, RestoreScope};
use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;
use quorate_output::time::parse_time;
use quorate_output::{Console, Exit, Problem};

use super::backup::local::RepositoryOptions;
use super::backup::submit::SubmitOptions;
use super::global::Global;

#[derive(Debug, Clone, clap::Args)]
#[command(group = ArgGroup::new("scope").required(true).args(["table", "database", "bucket", "redis", "new_tier"]))]
pub(super) struct RestoreOptions {
    /// Restore one table. Quote a name that contains a dot with backticks
    #[arg(long, value_name = "DATABASE.TABLE")]
    table: Option<String>,
    /// Restore one database
    #[arg(long, value_name = "NAME")]
    database: Option<String>,
    /// Restore one bucket from the last snapshot before the target
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,
    /// Restore a Redis cluster from the last snapshot before the target
    #[arg(long, value_name = "CLUSTER", num_args = 0..=1, default_missing_value = "")]
    redis: Option<String>,
    /// Rebuild a lost tier, in three steps: --files-to, --agent-config and --finish
    #[arg(long)]
    new_tier: bool,
    /// The name of the restored table, database or bucket [default: its original name]
    #[arg(long = "as", value_name = "NAME", conflicts_with_all = ["redis", "new_tier"])]
    rename: Option<String>,
    /// Restore the state at this time (RFC 3339) [default: the latest]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    to_time: Option<UnixMillis>,
    /// Restore up to and including this MariaDB transaction
    #[arg(long, value_name = "GTID", value_parser = parse_gtid)]
    #[arg(conflicts_with_all = ["to_time", "bucket", "redis", "finish", "files_to"])]
    to_gtid: Option<Gtid>,
    /// Confirm that existing data may be replaced
    #[arg(long, visible_alias = "yes")]
    overwrite: bool,
    /// Restore a table or database even if some columns cannot be reproduced; the result lists them
    #[arg(long, conflicts_with_all = ["bucket", "redis", "new_tier"])]
    allow_changes: bool,
    /// The cluster; required if its engine has several
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Read the backups of this tier incarnation; see `quorate backup list`
    #[arg(long, value_name = "ID")]
    lineage: Option<String>,
    #[command(flatten)]
    submit: SubmitOptions,
    #[command(flatten, next_help_heading = "With --new-tier")]
    step: Step,
    #[command(flatten)]
    source: RepositoryOptions,
}

#[derive(Debug, Clone, clap::Args)]
#[group(conflicts_with_all = ["table", "database", "bucket", "redis"])]
struct Step {
    /// Step 1: write the saved configuration files and secrets into this folder
    #[arg(long, value_name = "DIR", conflicts_with_all = ["agent_config", "finish"])]
    files_to: Option<PathBuf>,
    /// Step 2: restore MariaDB into this agent's empty data directory. Run it on one node of each cluster, before its agent starts
    #[arg(long, value_name = "FILE", conflicts_with = "finish")]
    agent_config: Option<PathBuf>,
    /// In step 2, succeed without restoring if the node has data
    #[arg(long, requires = "agent_config")]
    if_empty: bool,
    /// Step 3: once the tier is up, restore Redis and the buckets, and resume scheduled backups
    #[arg(long, conflicts_with = "cluster")]
    finish: bool,
}

pub(super) async fn run(console: Console, global: &Global, options: Box<RestoreOptions>) -> anyhow::Result<Exit> {
    if options.new_tier && !options.step.finish {
        return Box::pin(new_tier::prepare(console, &options)).await;
    }
    if options.source.is_given() {
        let what = "a restore into a running tier reads the repository of its backup worker";
        return Err(Problem::usage(what, "leave out --repository, --key and --config").into());
    }
    let request = options.request()?;
    if options.new_tier {
        quorate_deploy::restore::wait_for_worker(&super::connect::client(global)?).await;
    }
    options.submit.run(console, global, "/v1/restore", &request).await
}

impl RestoreOptions {
    fn request(&self) -> Result<RestoreRequest, Problem> {
        let mut request = RestoreRequest {
            scope: RestoreScope::NewTier,
            cluster: self.cluster.clone(),
            to_unix_ms: self.to_time.map(|time| time.0),
            to_gtid: self.to_gtid.map(|gtid| gtid.to_string()),
            lineage: self.lineage.clone(),
            overwrite: self.overwrite,
            allow_changes: self.allow_changes,
            why: self.submit.why(),
            dry_run: self.submit.dry_run,
            ..RestoreRequest::default()
        };
        let rename = self.rename.as_deref();
        if let Some(text) = &self.table {
            let (database, table) = names::table("--table", text, None)?;
            let renamed = rename.map(|text| names::table("--as", text, Some(&database)));
            (request.as_database, request.as_table) = renamed.transpose()?.unzip();
            (request.scope, request.database, request.table) = (RestoreScope::Table, Some(database), Some(table));
        } else if let Some(text) = &self.database {
            request.as_database = rename.map(|text| names::database("--as", text)).transpose()?;
            (request.scope, request.database) = (RestoreScope::Database, Some(names::database("--database", text)?));
        } else if let Some(bucket) = &self.bucket {
            request.as_bucket = rename.map(str::to_owned);
            (request.scope, request.bucket) = (RestoreScope::Bucket, Some(bucket.clone()));
        } else if let Some(cluster) = &self.redis {
            request.scope = RestoreScope::Redis;
            if !cluster.is_empty() && request.cluster.get_or_insert_with(|| cluster.clone()).as_str() != cluster {
                return Err(Problem::usage(
                    "--redis and --cluster name different clusters",
                    "leave out --cluster",
                ));
            }
        }
        Ok(request)
    }
}

fn parse_gtid(text: &str) -> Result<Gtid, &'static str> {
    text.parse()
        .map_err(|_| "use one GTID, such as 0-11-1000000000042; `quorate backup find` lists them")
}
