//! `support-bundle`: one archive that describes a site to someone who cannot log in to it.
//!
//! ```text
//!   hosts | kubernetes ─► a list of sources ─► read each ─► redact ─► archive
//! ```
//!
//! Any source may be down. It is then listed in `omitted.txt`, and the others are still collected.

mod archive;
mod hosts;
mod known_text;
mod kubernetes;
mod plan;
mod redact;
#[cfg(test)]
mod redact_test;
mod source;

use std::path::{Path, PathBuf};

use futures_util::{StreamExt as _, stream};
use serde::Serialize;

use self::archive::Archive;
pub use self::hosts::Host;
use self::redact::Redactor;
use self::source::{Format, Origin};

/// Sources that are read at once, so that those on a lost node time out together.
const CONCURRENCY: usize = 6;

/// Where the installation runs.
#[derive(Debug)]
pub enum Site {
    /// On this machine, and possibly others.
    Host(Host),
    /// In kubectl's current context, from this folder.
    Kubernetes(PathBuf),
}

/// What was written.
#[derive(Debug, Serialize)]
pub struct Summary {
    /// The archive.
    pub file: PathBuf,
    /// Its size.
    pub bytes: u64,
    /// The sources that are missing from it, each with the reason.
    pub omitted: Vec<String>,
}

/// Writes a new archive, which has at most `limit` bytes even when it is unpacked.
pub async fn write(site: &Site, output: &Path, limit: usize) -> anyhow::Result<Summary> {
    let mut archive = Archive::create(output, limit)?;
    let mut plan = match site {
        Site::Host(host) => hosts::plan(host)?,
        Site::Kubernetes(dir) => Box::pin(kubernetes::plan(dir)).await?,
    };
    let program = std::env::current_exe()?.display().to_string();
    plan.add(
        "versions/quorate.txt",
        Format::Text,
        Origin::command([program.as_str(), "--version"]),
    );
    plan.sources.sort_by_key(|it| it.format);
    let redactor = Redactor::new(plan.secrets)?;
    let mut contents = stream::iter(&plan.sources)
        .map(|it| Box::pin(it.origin.read()))
        .buffered(CONCURRENCY);
    for (index, source) in plan.sources.iter().enumerate() {
        let Some(content) = contents.next().await else { break };
        let stored = match content.and_then(|text| redactor.file(source.format, &text)) {
            Ok(text) if matches!(source.format, Format::Log | Format::ServerLog) => {
                archive.add_tail(&source.name, &text, plan.sources.len() - index)?
            }
            Ok(text) => archive.add(&source.name, &text)?,
            Err(error) => {
                plan.omitted.push((source.name.clone(), format!("{error:#}")));
                continue;
            }
        };
        if !stored {
            plan.omitted
                .push((source.name.clone(), "it does not fit into --max-mib".to_owned()));
        }
    }
    let omitted = Vec::from_iter(
        plan.omitted
            .iter()
            .map(|(name, reason)| format!("{name}: {}", redactor.line(reason))),
    );
    let bytes = archive.finish(&omitted)?;
    Ok(Summary {
        file: output.to_owned(),
        bytes,
        omitted,
    })
}
