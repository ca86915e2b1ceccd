//! `model push` and `model pull`.

use std::fs;
use std::path::PathBuf;

use anyhow::Context as _;
use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use quorate_output::{Console, Exit, Problem};
use quorate_registry::client::Client;
use quorate_registry::layout::{Selection, Source};
use quorate_registry::manifest::{CHUNK_BYTES, VERSION_DIR};
use serde_json::json;

#[derive(Debug, clap::Args)]
pub(super) struct PushOptions {
    /// The model's name in inference requests
    name: String,
    /// A directory with config.pbtxt, a numbered version directory and, optionally, samples.json; or one with an MLmodel file
    dir: PathBuf,
    /// The version directory to push, if DIR has several
    #[arg(long, value_name = "N")]
    from_version: Option<u64>,
    /// The new version's number, above all earlier ones [default: the next]
    #[arg(long, value_name = "N")]
    version: Option<u64>,
    /// Sample requests that a rollout checks [default: DIR/samples.json]
    #[arg(long, value_name = "FILE")]
    samples: Option<PathBuf>,
}

#[derive(Debug, clap::Args)]
pub(super) struct PullOptions {
    /// The model's name
    name: String,
    /// The version's number
    version: u64,
    /// The model directory to create
    dir: PathBuf,
}

pub(super) async fn push(console: Console, client: &Client, options: &PushOptions) -> anyhow::Result<Exit> {
    let selection = Selection {
        dir: &options.dir,
        version: options.from_version,
        samples: options.samples.as_deref(),
    };
    let source = Source::read(&options.name, selection, &meter(console, "hashing"))?;
    let (meter, total) = (meter(console, "uploading"), source.size());
    let (pushed, uploaded) = client
        .push(&source, options.version, &move |done| meter(done, total))
        .await?;
    if console.json {
        let mut document = serde_json::to_value(&pushed)?;
        document["uploaded_bytes"] = uploaded.into();
        console.document(&document)?;
        return Ok(Exit::Ok);
    }
    let (model, version) = (&pushed.model, pushed.version);
    let outcome = if pushed.created {
        "pushed"
    } else {
        "already has this content"
    };
    console.line(format_args!(
        "{model} version {version} {outcome} ({}, {} uploaded)",
        HumanBytes(total),
        HumanBytes(uploaded)
    ));
    console.remark(format_args!("roll it out with: quorate model deploy {model} {version}"));
    Ok(Exit::Ok)
}

pub(super) async fn pull(console: Console, client: &Client, options: &PullOptions) -> anyhow::Result<Exit> {
    let PullOptions { name, version, dir } = options;
    let Some(file_name) = dir.file_name().filter(|_| dir.symlink_metadata().is_err()) else {
        return Err(Problem::usage(format!("`{}` already exists", dir.display()), "name a new directory").into());
    };
    let manifest = client.manifest(name, *version).await?;
    let (digest, total) = (manifest.digest(), manifest.size());
    // Named by content, so that a repeated pull resumes and another version's files never mix in.
    let partial = dir.with_file_name(format!(".{}.{digest:.12}.partial", file_name.display()));
    let meter = meter(console, "downloading");
    client
        .download(&manifest, &partial, &move |done| meter(done, total))
        .await?;
    fs::rename(&partial, dir)
        .and_then(|()| fs::rename(dir.join(VERSION_DIR), dir.join(version.to_string())))
        .with_context(|| format!("moving the download to `{}`", dir.display()))?;
    if console.json {
        console.document(&json!({"model": name, "version": version, "digest": digest, "size": total}))?;
    } else {
        console.line(format_args!(
            "{name} version {version} verified and written to {} ({})",
            dir.display(),
            HumanBytes(total)
        ));
    }
    Ok(Exit::Ok)
}

/// Shows bytes done of a total: as a bar on a terminal, until it is dropped, and elsewhere as a line for each tenth.
fn meter(console: Console, label: &'static str) -> impl Fn(u64, u64) + Sync {
    let bar = if console.live {
        ProgressBar::new(0)
    } else {
        ProgressBar::hidden()
    };
    if let Ok(style) = ProgressStyle::with_template("{msg} {wide_bar} {bytes}/{total_bytes} {bytes_per_sec}") {
        bar.set_style(style);
    }
    bar.set_message(label);
    move |done, total| {
        if !console.live
            && !console.json
            && total > CHUNK_BYTES as u64
            && done * 10 / total > bar.position() * 10 / total
        {
            console.remark(format_args!(
                "... {label}: {} of {}",
                HumanBytes(done),
                HumanBytes(total)
            ));
        }
        bar.set_length(total);
        bar.set_position(done);
    }
}
