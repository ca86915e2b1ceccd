//! `platform backup`: exports the Kubernetes objects, then has the backup worker save the data.

use std::path::PathBuf;

use quorate_backup::repository::Key;
use quorate_output::default_reason;
use quorate_output::{Console, Exit, Problem, Progress};

use super::installation::Installation;
use super::options::{Target, Timeout};
use super::step::Step;
use super::{backup_key, export};
use crate::install::kubectl::Kubectl;
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::load;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    target: Target,
    /// A new directory for the exported objects [default: platform-backup-TIME]
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// The key that encrypts the Secrets [default: the one in the Secret `backup.key_secret`]
    #[arg(long, value_name = "FILE")]
    backup_key: Option<PathBuf>,
    /// Export the objects without backing up the data
    #[arg(long)]
    objects_only: bool,
    #[command(flatten)]
    timeout: Timeout,
}

pub(super) async fn run(console: Console, options: &Options) -> anyhow::Result<Exit> {
    let target = &options.target;
    let values = load::read_existing(&target.dir)?;
    if values.backup.is_none() && !options.objects_only {
        let remedy = "add one and run `quorate platform install`, or use --objects-only";
        return Err(Problem::usage("quorate.yaml has no `backup` section", remedy).into());
    }
    let (output, key) = (options.output()?, options.key(&values).await?);
    let installation = Installation::load(&target.dir).await?;
    let objects = export::collect(&installation).await?;
    let mut steps = Vec::from_iter(objects.iter().map(|it| Step::on("export", it)));
    steps.push(Step::new("write", output.display().to_string()));
    let mut summary = format!("exported {} objects to {}", objects.len(), output.display());
    if !target.dry_run {
        export::write(&output, objects, &target.dir, &key)?;
    }
    if !options.objects_only {
        steps.push(Step::new("back up", "all clusters"));
        if !target.dry_run {
            back_up_data(console, &installation.kubectl, options.timeout)
                .await
                .map_err(|error| {
                    let remedy = "see `kubectl quorate job list`; a job that is still running continues";
                    Problem::new(format!("{summary}, but the data backup did not finish"), remedy).because(error)
                })?;
            summary += ", and backed up the data";
        }
    }
    target.report(console, &steps, &summary)
}

impl Options {
    fn output(&self) -> Result<PathBuf, Problem> {
        let default = || {
            PathBuf::from(
                jiff::Timestamp::now()
                    .strftime("platform-backup-%Y%m%dT%H%M%SZ")
                    .to_string(),
            )
        };
        let output = self.output.clone().unwrap_or_else(default);
        if output.exists() {
            return Err(Problem::usage(
                format!("`{}` already exists", output.display()),
                "name a new directory with --output",
            ));
        }
        Ok(output)
    }

    async fn key(&self, values: &Values) -> anyhow::Result<Key> {
        let key = match &self.backup_key {
            Some(path) => Some(backup_key::from_file(path)?),
            None => backup_key::from_cluster(values).await?,
        };
        let remedy = "run `quorate backup keygen FILE`, and add --backup-key FILE";
        key.ok_or_else(|| Problem::usage("the tier has no backup key to encrypt its Secrets with", remedy).into())
    }
}

async fn back_up_data(console: Console, kubectl: &Kubectl, timeout: Timeout) -> anyhow::Result<()> {
    let mut progress = Progress::new(console);
    progress.stage("backing up the data");
    let why = format!("--why={}", default_reason());
    let output = kubectl
        .in_supervisor(&["backup", "create", &why], timeout.duration)
        .await?;
    anyhow::ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    progress.milestone(String::from_utf8_lossy(&output.stdout).trim());
    progress.done();
    Ok(())
}
