//! `backup`: runs the worker, and creates, lists, verifies, prunes and searches backups.

pub(super) mod local;
mod show;
pub(super) mod submit;

use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use quorate_api::BuildInfo;
use quorate_api::rest::{BackupFindRequest, BackupListRequest, BackupPruneRequest, BackupRequest, BackupVerifyRequest};
use quorate_backup::inspect;
use quorate_deploy::restore::with_progress;
use quorate_model::UnixMillis;
use quorate_model::backup::Find;
use quorate_output::default_reason;
use quorate_output::time::parse_time;
use quorate_output::{Console, Exit, Problem, Progress};

use self::local::RepositoryOptions;
use self::submit::{SubmitOptions, query};
use super::global::Global;
use super::{block_on, role};

#[derive(Debug, Clone, clap::Args)]
pub(super) struct BackupOptions {
    #[command(subcommand)]
    verb: BackupVerb,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum BackupVerb {
    /// Take a backup of all clusters now
    Create(ClusterJob),
    /// List the backups and the restorable windows
    List(RepositoryOptions),
    /// Check every file against its checksum, and the binlog archive for gaps
    Verify(VerifyOptions),
    /// Restore the latest backups into scratch servers and check them
    Drill(ClusterJob),
    /// Delete the backups and binlogs that the retention policy no longer covers
    Prune(SubmitOptions),
    /// List DROP, TRUNCATE, and large deletes and updates in the binlog archive, with the point just before each
    Find(FindOptions),
    /// Create an encryption key. Keep a copy outside the tier: nothing can be restored without it
    Keygen {
        /// The file to create
        file: PathBuf,
    },
    /// Run the backup worker, which archives binlogs and runs backup and restore jobs
    Serve(role::LinkedRoleOptions),
}

#[derive(Debug, Clone, clap::Args)]
struct ClusterJob {
    /// Only this cluster
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    #[command(flatten)]
    submit: SubmitOptions,
}

#[derive(Debug, Clone, clap::Args)]
struct VerifyOptions {
    /// Run a restore drill instead, like `quorate backup drill`
    #[arg(long, conflicts_with = "local")]
    drill: bool,
    /// With --repository: the tier incarnation to verify [default: the newest]
    #[arg(long, value_name = "ID", requires = "local")]
    lineage: Option<String>,
    #[command(flatten)]
    source: RepositoryOptions,
    #[command(flatten)]
    submit: SubmitOptions,
}

#[derive(Debug, Clone, clap::Args)]
struct FindOptions {
    /// The MariaDB cluster; required if there are several
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// The earliest time (RFC 3339)
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Option<UnixMillis>,
    /// The latest time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<UnixMillis>,
    /// The fewest rows of a listed delete or update
    #[arg(long, value_name = "N", default_value_t = inspect::LARGE_CHANGE_ROWS, value_parser = clap::value_parser!(u64).range(1..))]
    min_rows: u64,
    /// Search the archive of an earlier tier; see `quorate backup list`
    #[arg(long, value_name = "ID")]
    lineage: Option<String>,
    #[command(flatten)]
    source: RepositoryOptions,
}

pub(super) fn run(console: Console, global: &Global, options: BackupOptions, build: BuildInfo) -> anyhow::Result<Exit> {
    match options.verb {
        BackupVerb::Serve(options) => role::backup(console, &options, build),
        BackupVerb::Keygen { file } => keygen(console, &file),
        BackupVerb::Create(job) => block_on(job.run(console, global, "/v1/backup/create")),
        BackupVerb::Drill(job) => block_on(job.run(console, global, "/v1/backup/drill")),
        BackupVerb::List(source) => block_on(list(console, global, &source)),
        BackupVerb::Verify(options) => block_on(verify(console, global, options)),
        BackupVerb::Find(options) => block_on(find(console, global, options)),
        BackupVerb::Prune(submit) => {
            let request = BackupPruneRequest {
                why: submit.why(),
                dry_run: submit.dry_run,
            };
            block_on(submit.run(console, global, "/v1/backup/prune", &request))
        }
    }
}

impl ClusterJob {
    async fn run(self, console: Console, global: &Global, path: &str) -> anyhow::Result<Exit> {
        let request = BackupRequest {
            cluster: self.cluster,
            why: self.submit.why(),
            dry_run: self.submit.dry_run,
        };
        self.submit.run(console, global, path, &request).await
    }
}

async fn list(console: Console, global: &Global, source: &RepositoryOptions) -> anyhow::Result<Exit> {
    let listing = if let Some(repository) = source.open().await? {
        inspect::list(&repository).await?
    } else {
        let request = BackupListRequest {
            why: default_reason(),
            dry_run: false,
        };
        query(console, global, "/v1/backup/list", &request).await?
    };
    show::listing(console, &listing).map(|()| Exit::Ok)
}

async fn verify(console: Console, global: &Global, options: VerifyOptions) -> anyhow::Result<Exit> {
    let submit = options.submit;
    if options.drill {
        return ClusterJob { cluster: None, submit }
            .run(console, global, "/v1/backup/drill")
            .await;
    }
    let Some(repository) = options.source.open().await? else {
        let request = BackupVerifyRequest {
            why: submit.why(),
            dry_run: submit.dry_run,
        };
        return submit.run(console, global, "/v1/backup/verify", &request).await;
    };
    let lineage = repository.select_lineage(options.lineage.as_deref(), None).await?;
    let mut display = Progress::new(console);
    let verified = with_progress(&mut display, async |progress| {
        Ok(inspect::verify(&lineage, progress).await?)
    })
    .await?;
    display.done();
    if console.json {
        console.document(&verified)?;
    } else {
        console.line(format_args!("lineage {}: {verified}", lineage.id()));
    }
    Ok(Exit::Ok)
}

async fn find(console: Console, global: &Global, options: FindOptions) -> anyhow::Result<Exit> {
    let FindOptions {
        cluster,
        since,
        until,
        min_rows,
        lineage,
        source,
    } = options;
    if since.zip(until).is_some_and(|(since, until)| since > until) {
        return Err(Problem::usage("--since is later than --until", "swap them").into());
    }
    let min_rows = Some(min_rows);
    let found = if let Some(repository) = source.open().await? {
        let source = repository.select_lineage(lineage.as_deref(), None).await?;
        let (wanted, spool) = (
            Find {
                cluster,
                lineage,
                since,
                until,
                min_rows,
            },
            std::env::temp_dir(),
        );
        let mut display = Progress::new(console);
        let found = with_progress(&mut display, async |progress| {
            Ok(inspect::find(&source, &wanted, &spool, progress).await?)
        })
        .await?;
        display.done();
        found
    } else {
        let request = BackupFindRequest {
            cluster,
            lineage,
            since_unix_ms: since.map(|time| time.0),
            until_unix_ms: until.map(|time| time.0),
            min_rows,
            why: default_reason(),
            dry_run: false,
        };
        query(console, global, "/v1/backup/find", &request).await?
    };
    show::changes(console, &found).map(|()| Exit::Ok)
}

fn keygen(console: Console, path: &Path) -> anyhow::Result<Exit> {
    let write = || {
        let mut file = std::fs::File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)?;
        file.write_all(quorate_backup::repository::generate_key().as_bytes())?;
        file.sync_all()
    };
    write().map_err(|error| {
        let remedy = "name a new file in an existing folder; a key is never overwritten";
        Problem::usage(format!("cannot create `{}`", path.display()), remedy).because(error)
    })?;
    if console.json {
        console.document(&serde_json::json!({"key_file": path}))?;
    } else {
        console.line(format_args!(
            "wrote {}. Keep a copy outside the tier: nothing can be restored without it",
            path.display()
        ));
    }
    Ok(Exit::Ok)
}
