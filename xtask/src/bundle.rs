//! `cargo xtask bundle`: one archive for installing at a site without internet access.
//!
//! ```text
//!   program ─┬─► image
//!            ├─► Debian package with systemd units
//!            └─► beside both: scripts for images, kubectl plugin, guides, alert rules, SBOM, checksums
//! ```
//!
//! The build is reproducible: owners, modes, order and times are fixed.

mod guides;
mod package;
mod sbom;

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, bail};

use crate::build::{self, Linkage, Profile};
use crate::context::{Context, describe};
use crate::image;

/// The version of everything in the bundle.
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The prepared configurations in `manifests/overlays`.
const OVERLAYS: [&str; 2] = ["three-node", "ai-platform"];
/// The documentation, and the files that it refers to.
const GUIDES: [guides::Place<'_>; 10] = [
    ("manifests/overlays/three-node", "overlays/three-node"),
    ("manifests/overlays/ai-platform", "overlays/ai-platform"),
    ("manifests/node", "node"),
    ("manifests/examples", "examples"),
    ("manifests/argocd", "argocd"),
    ("docs", "docs"),
    ("manifests/monitoring", "monitoring"),
    ("README.md", "docs/README.md"),
    ("CHANGELOG.md", "docs/CHANGELOG.md"),
    ("LICENSE", "LICENSE"),
];

#[derive(Debug, clap::Args)]
pub(crate) struct BundleOptions {
    /// Where to write the archive [default: quorate-VERSION-ARCH.tar.gz in the target directory]
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Which build of the program to link and pack
    #[arg(long, default_value = "release")]
    profile: Profile,
    /// Also fetch an overlay's third-party images, and list their digests in images/DIGESTS; needs a way to their registries
    #[arg(long, value_name = "OVERLAY", num_args = 0..=1, default_missing_value = OVERLAYS[0], value_parser = OVERLAYS)]
    with_images: Option<String>,
}

/// Builds the program and writes the bundle.
pub(crate) fn bundle(context: &Context, options: &BundleOptions) -> anyhow::Result<()> {
    let target = context.target();
    let program = build::program(context, options.profile, Linkage::Static)?;
    let program = fs::read(program).context("reading the program")?;
    // The temporary directory is often small or in memory, and Triton's image alone has 15 GB.
    let work = tempfile::TempDir::with_prefix_in("bundle-", &target).context("making a folder for the bundle")?;
    let name = format!("quorate-{VERSION}");
    let dir = work.path().join(&name);
    fill(context, &dir, &program, options.with_images.as_deref())?;
    let output = options.output.clone();
    let output = output.unwrap_or_else(|| target.join(format!("{name}-{}.tar.gz", std::env::consts::ARCH)));
    let mut tar = Command::new("tar");
    tar.args(["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0"])
        .args(["--use-compress-program=gzip -n", "--create", "--file"])
        .arg(&output)
        .arg("--directory")
        .arg(work.path())
        .arg(&name);
    run_checked(&mut tar)?;
    writeln!(
        std::io::stdout(),
        "{}: {} MiB, sha256:{}",
        output.display(),
        fs::metadata(&output)?.len() >> 20,
        sha256(&output)?
    )?;
    Ok(())
}

/// Writes the archive's contents into `dir`.
fn fill(context: &Context, dir: &Path, program: &[u8], with_images: Option<&str>) -> anyhow::Result<()> {
    let root = context.root();
    put(&dir.join("quorate"), program, 0o755)?;
    let tag = format!("localhost/quorate:{VERSION}");
    let packed = image::archive(program, &tag)?;
    put(&dir.join(format!("images/quorate-{VERSION}.tar")), &packed, 0o644)?;
    package::write(root, program, dir)?;
    copy(&root.join("manifests/offline"), dir)?;
    guides::copy(root, &GUIDES, dir)?;
    for name in OVERLAYS {
        check_overlay(dir, name)?;
    }
    if let Some(overlay) = with_images {
        run_checked(Command::new(dir.join("fetch-images")).arg(dir.join("overlays").join(overlay)))?;
    }
    let parts = serde_json::to_vec_pretty(&sbom::list(context)?)?;
    put(&dir.join("sbom.cdx.json"), &parts, 0o644)?;
    let mut sums = String::new();
    for file in files(dir)? {
        let name = file.strip_prefix(dir)?.display();
        sums.push_str(&format!("{}  {name}\n", sha256(&file)?));
    }
    put(&dir.join("SHA256SUMS"), sums.as_bytes(), 0o644)
}

/// Hashes a file in constant memory. `sha256sum` does the work because xtask is compiled without optimisation.
fn sha256(path: &Path) -> anyhow::Result<String> {
    let file = fs::File::open(path).with_context(|| format!("reading `{}`", path.display()))?;
    let output = Command::new("sha256sum")
        .stdin(file)
        .output()
        .context("starting sha256sum")?;
    match String::from_utf8_lossy(&output.stdout).split_once(' ') {
        Some((digest, _)) if output.status.success() => Ok(digest.to_owned()),
        _ => bail!(
            "hashing `{}`: {}",
            path.display(),
            String::from_utf8_lossy(&output.stderr)
        ),
    }
}

/// Refuses a copied overlay that has secrets, and lists its images in `images/NAME.txt`.
fn check_overlay(dir: &Path, name: &str) -> anyhow::Result<()> {
    let overlay = dir.join("overlays").join(name);
    if let Some(secret) = ["secrets", "backup.key"].iter().find(|it| overlay.join(it).exists()) {
        bail!("manifests/overlays/{name} has `{secret}`, which would be given away; move it elsewhere");
    }
    let listed = Command::new(dir.join("quorate"))
        .args(["manifests", "--images"])
        .arg(&overlay)
        .output()?;
    if !listed.status.success() {
        bail!(
            "listing the images of {name}: {}",
            String::from_utf8_lossy(&listed.stderr)
        );
    }
    put(&dir.join(format!("images/{name}.txt")), &listed.stdout, 0o644)
}

/// Writes a file, creating its parent directories.
fn put(path: &Path, content: &[u8], mode: u32) -> anyhow::Result<()> {
    let folder = path.parent().context("every file is in a folder")?;
    fs::create_dir_all(folder)
        .and_then(|()| fs::write(path, content))
        .and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(mode)))
        .with_context(|| format!("writing `{}`", path.display()))
}

/// Copies a file or a directory. Modes are normalized to 755 for executables and 644 for other files.
fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    if !from.is_dir() {
        let content = fs::read(from).with_context(|| format!("reading `{}`", from.display()))?;
        let is_program = fs::metadata(from)?.permissions().mode() & 0o100 != 0;
        return put(to, &content, if is_program { 0o755 } else { 0o644 });
    }
    for file in files(from)? {
        copy(&file, &to.join(file.strip_prefix(from)?))?;
    }
    Ok(())
}

/// All files below a folder, in order.
fn files(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let entries = fs::read_dir(dir).with_context(|| format!("reading `{}`", dir.display()))?;
    for entry in entries {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(files(&path)?);
        } else {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

fn run_checked(command: &mut Command) -> anyhow::Result<()> {
    let status = command.status();
    let status = status.with_context(|| format!("starting {}", describe(command)))?;
    if !status.success() {
        bail!("{} ended with {status}", describe(command));
    }
    Ok(())
}
