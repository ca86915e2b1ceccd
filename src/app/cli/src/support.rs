//! `support-bundle`: collects what a remote diagnosis needs.

use std::path::PathBuf;

use indicatif::HumanBytes;
use quorate_api::clock::Clock;
use quorate_deploy::support::{self, Host, Site};
use quorate_output::{Console, Exit, Problem, Progress, interrupted};

use super::global::Global;

/// The archive lists the rest.
const OMISSIONS_SHOWN: usize = 10;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct SupportOptions {
    /// The archive to create [default: quorate-support-TIME.tar.gz]
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Collect from Kubernetes instead of this host; DIR has the tier's quorate.yaml
    #[arg(long, value_name = "DIR")]
    kubernetes: Option<PathBuf>,
    /// The directory with this host's configuration files [default: /etc/quorate]
    #[arg(long, value_name = "DIR", conflicts_with = "kubernetes")]
    config_dir: Option<PathBuf>,
    /// The limit for the unpacked size; the oldest log lines are left out first
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=1024))]
    max_mib: u16,
}

pub(super) async fn run(console: Console, global: &Global, options: SupportOptions) -> anyhow::Result<Exit> {
    let now = jiff::Timestamp::from_millisecond(Clock.unix().0.try_into()?)?.strftime("%Y%m%dT%H%M%SZ");
    let output = options
        .output
        .unwrap_or_else(|| format!("quorate-support-{now}.tar.gz").into());
    let site = match options.kubernetes {
        Some(dir) => Site::Kubernetes(dir),
        None => Site::Host(host(global, options.config_dir)?),
    };
    let mut progress = Progress::new(console);
    progress.stage("collecting status, configuration, metrics and logs");
    let summary = tokio::select! {
        summary = Box::pin(support::write(&site, &output, usize::from(options.max_mib) << 20)) => summary?,
        _ = interrupted() => return Err(Problem::new("interrupted; nothing was written", "repeat the command").into()),
    };
    progress.done();
    if console.json {
        console.document(&summary)?;
        return Ok(Exit::Ok);
    }
    for omission in summary.omitted.iter().take(OMISSIONS_SHOWN) {
        console.remark(format_args!("warning: omitted {omission}"));
    }
    if summary.omitted.len() > OMISSIONS_SHOWN {
        console.remark(format_args!(
            "warning: omitted.txt in the archive lists all {}",
            summary.omitted.len()
        ));
    }
    console.line(format_args!(
        "wrote {} ({})",
        output.display(),
        HumanBytes(summary.bytes)
    ));
    Ok(Exit::Ok)
}

fn host(global: &Global, config_dir: Option<PathBuf>) -> anyhow::Result<Host> {
    let mut quorate = vec![std::env::current_exe()?.display().to_string()];
    quorate.extend(global.api.iter().map(|url| format!("--api={url}")));
    for (flag, path) in [
        ("lab", &global.lab),
        ("token-file", &global.token_file),
        ("ca", &global.ca),
    ] {
        quorate.extend(path.iter().map(|it| format!("--{flag}={}", it.display())));
    }
    let usual = global
        .lab
        .as_ref()
        .map_or_else(|| "/etc/quorate".into(), |lab| lab.join("conf"));
    Ok(Host {
        config_dir: config_dir.unwrap_or(usual),
        lab: global.lab.clone(),
        quorate,
    })
}
