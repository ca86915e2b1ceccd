//! `cargo xtask image`: writes the container image without a container engine.
//!
//! The image has one layer with one static program. Owner, mode and time are fixed, so that the build is reproducible.
//! The archive has the format of `docker save`, which `ctr images import`, `docker load` and `skopeo` accept.

use std::fs;
use std::io::Write as _;
use std::path::PathBuf;

use anyhow::Context as _;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tar::{Builder, EntryType, Header};

use crate::build::{self, Linkage, Profile};
use crate::context::Context;

#[derive(Debug, clap::Args)]
pub(crate) struct ImageOptions {
    /// Name and tag [default: localhost/quorate:VERSION]
    #[arg(long)]
    tag: Option<String>,
    /// Where to write the archive [default: quorate-VERSION.tar in the target directory]
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Which build of the program to link and pack
    #[arg(long, default_value = "release")]
    profile: Profile,
}

/// Builds the program and writes the image.
pub(crate) fn image(context: &Context, options: &ImageOptions) -> anyhow::Result<()> {
    let version = env!("CARGO_PKG_VERSION");
    let target = context.target();
    let program = build::program(context, options.profile, Linkage::Static)?;
    let tag = options.tag.clone();
    let tag = tag.unwrap_or_else(|| format!("localhost/quorate:{version}"));
    let output = options.output.clone();
    let output = output.unwrap_or_else(|| target.join(format!("quorate-{version}.tar")));
    let bytes = archive(&fs::read(&program).context("reading the program")?, &tag)?;
    fs::write(&output, &bytes).with_context(|| format!("writing `{}`", output.display()))?;
    writeln!(
        std::io::stdout(),
        "{tag}: {} MiB, sha256:{}, {}",
        bytes.len() >> 20,
        hex(&bytes),
        output.display()
    )?;
    Ok(())
}

/// Builds the archive: the layer, the image's configuration and the manifest.
pub(crate) fn archive(program: &[u8], tag: &str) -> anyhow::Result<Vec<u8>> {
    let layer = tar(&[("quorate", program, 0o755)])?;
    let digest = hex(&layer);
    let config = json!({
        "architecture": architecture(), "os": "linux", "created": "1970-01-01T00:00:00Z",
        "config": {"Entrypoint": ["/quorate"], "Env": ["PATH=/"], "User": "65532:65532", "WorkingDir": "/"},
        "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{digest}")]},
    });
    let config = serde_json::to_vec(&config)?;
    let (config_name, layer_name) = (format!("{}.json", hex(&config)), format!("{digest}/layer.tar"));
    let manifest = json!([{"Config": config_name, "RepoTags": [tag], "Layers": [layer_name]}]);
    let manifest = serde_json::to_vec(&manifest)?;
    tar(&[
        (&config_name, &config, 0o644),
        (&layer_name, &layer, 0o644),
        ("manifest.json", &manifest, 0o644),
    ])
}

/// The machine's architecture, as images and Debian's packages name it.
pub(crate) fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

fn tar(files: &[(&str, &[u8], u32)]) -> anyhow::Result<Vec<u8>> {
    let mut archive = Builder::new(Vec::new());
    for (name, content, mode) in files {
        let mut header = Header::new_ustar();
        header.set_entry_type(EntryType::Regular);
        header.set_size(u64::try_from(content.len())?);
        header.set_mode(*mode);
        archive.append_data(&mut header, name, *content)?;
    }
    Ok(archive.into_inner()?)
}

/// SHA-256 in hexadecimal digits.
fn hex(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_program_gives_the_same_bytes() {
        let made = archive(b"program", "localhost/quorate:1").unwrap();
        assert_eq!(hex(&made), hex(&archive(b"program", "localhost/quorate:1").unwrap()));
        let mut archive = tar::Archive::new(made.as_slice());
        let names: Vec<String> = archive
            .entries()
            .unwrap()
            .map(|entry| entry.unwrap().path().unwrap().display().to_string())
            .collect();
        assert_eq!(names.len(), 3);
        assert_eq!(names[2], "manifest.json");
    }
}
