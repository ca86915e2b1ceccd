//! `manifests`, `inject` and `copy-to`: for Kubernetes.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_deploy::config::decode;
use quorate_deploy::kubernetes;
use quorate_deploy::site::quorate_yaml::{SecretStorage, load};
use quorate_model::mariadb::Gtid;
use quorate_output::{Console, Exit, Problem};

#[derive(Debug, Clone, clap::Args)]
pub(super) struct ManifestsOptions {
    /// The directory with the settings file quorate.yaml, which is created if it is missing
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Allow the settings to remove this cluster from the site; its data stays on the disks. Repeat it for several
    #[arg(long, value_name = "NAME", conflicts_with_all = ["images", "restore"])]
    remove_cluster: Vec<String>,
    /// Only list the container images that its pods run, one per line
    #[arg(long)]
    images: bool,
    /// Only print the Jobs that restore MariaDB from the backup repository; apply them before installing the tier
    #[arg(long, conflicts_with = "images")]
    restore: bool,
    /// Restore to this time (RFC 3339) [default: the end of the archive]
    #[arg(long, value_name = "TIME", requires = "restore")]
    to_time: Option<jiff::Timestamp>,
    /// Restore up to and including this transaction; for a tier with one MariaDB cluster
    #[arg(long, value_name = "GTID", requires = "restore", conflicts_with = "to_time")]
    to_gtid: Option<Gtid>,
    /// The lineage to restore, from `quorate backup list` [default: the newest]
    #[arg(long, value_name = "ID", requires = "restore")]
    lineage: Option<String>,
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct InjectOptions {
    /// Manifests with Deployments, StatefulSets, DaemonSets, Jobs or CronJobs; `-` for standard input
    #[arg(short, long, value_name = "FILE")]
    filename: PathBuf,
    /// The folder that `quorate manifests` has written
    #[arg(long, value_name = "DIR")]
    manifests: PathBuf,
    /// The MariaDB cluster or `tier` that the sidecar is for; needed where there are several
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct CopyOptions {
    /// The folder
    #[arg(value_name = "DIR")]
    dir: PathBuf,
}

/// Writes everything for `kubectl apply -k`.
pub(super) fn manifests(console: Console, options: &ManifestsOptions) -> anyhow::Result<Exit> {
    if options.restore {
        return restore_jobs(console, options);
    }
    if options.images {
        let settings = load::values(&options.dir)?;
        let images = settings.images();
        if console.json {
            console.document(&images)?;
        } else {
            images.iter().for_each(|image| console.line(image));
        }
        return Ok(Exit::Ok);
    }
    for warning in load::warnings(&options.dir)? {
        console.remark(format_args!("warning: {warning}"));
    }
    let settings = kubernetes::write(&options.dir, &options.remove_cluster)?;
    if console.json {
        console.document(&settings)?;
        return Ok(Exit::Ok);
    }
    let dir = options.dir.display();
    console.line(format_args!("written to {dir}; the settings are in quorate.yaml"));
    let install = if settings.platform.is_some() {
        "quorate platform install"
    } else {
        "kubectl apply -k"
    };
    console.remark(format_args!("install or change: {install} {dir}"));
    console.remark(format_args!(
        "status: kubectl exec -n {} supervisor-0 -- quorate status",
        settings.namespace
    ));
    console.remark(match settings.secrets {
        SecretStorage::Folder => {
            format!("{dir}/secrets holds passwords and keys: keep it, and secrets/pki/ca.key on no server")
        }
        SecretStorage::Cluster => "the Secret quorate-root will hold passwords and keys: keep a copy of it".to_owned(),
    });
    Ok(Exit::Ok)
}

fn restore_jobs(console: Console, options: &ManifestsOptions) -> anyhow::Result<Exit> {
    let settings = load::read_existing(&options.dir)?;
    if options.to_gtid.is_some() && settings.clusters.len() > 1 {
        return Err(Problem::usage("--to-gtid cannot apply to several MariaDB clusters", "use --to-time").into());
    }
    let point = [
        options.to_time.map(|time| format!("--to-time={time}")),
        options.to_gtid.map(|gtid| format!("--to-gtid={gtid}")),
        options.lineage.as_ref().map(|id| format!("--lineage={id}")),
    ];
    let objects = kubernetes::restore_jobs(&settings, &Vec::from_iter(point.into_iter().flatten()))?;
    if console.json {
        console.document(&serde_json::json!({"apiVersion": "v1", "kind": "List", "items": objects}))?;
    } else {
        console.verbatim(&kubernetes::yaml(&objects)?);
    }
    Ok(Exit::Ok)
}

/// Prints the manifests with a router beside each application.
pub(super) fn inject(console: Console, options: &InjectOptions) -> anyhow::Result<Exit> {
    let bytes = if options.filename == Path::new("-") {
        let mut bytes = Vec::new();
        io::stdin().read_to_end(&mut bytes).map(|_| bytes)
    } else {
        fs::read(&options.filename)
    };
    let text = bytes.and_then(|bytes| decode(&bytes)).map_err(|error| {
        let shown = options.filename.display();
        Problem::usage(format!("cannot read `{shown}`"), "check the file given to --filename").because(error)
    })?;
    let (injected, warnings) = kubernetes::inject(&options.manifests, options.cluster.as_deref(), &text)?;
    console.verbatim(&injected);
    for warning in warnings {
        console.remark(format_args!("warning: {warning}"));
    }
    if load::read_existing(&options.manifests)?.secrets == SecretStorage::Cluster {
        console.remark(format_args!(
            "once for each namespace: quorate secrets share {} NAMESPACE",
            options.manifests.display()
        ));
    }
    Ok(Exit::Ok)
}

/// Copies this program into a directory. Init containers use it because MariaDB's image does not contain Quorate.
pub(super) fn copy_to(options: &CopyOptions) -> anyhow::Result<Exit> {
    let program = std::env::current_exe().context("finding this program")?;
    let target = options.dir.join("quorate");
    fs::copy(&program, &target).with_context(|| format!("copying to `{}`", target.display()))?;
    Ok(Exit::Ok)
}
