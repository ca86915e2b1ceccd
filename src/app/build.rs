//! Passes the git commit to `main.rs` as `QUORATE_COMMIT`. It is empty if the source tree does not record one.
//!
//! Also chooses the linker options of a release build.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// The repository's root. Build scripts run in their package's directory.
const ROOT: &str = "../..";
/// `git archive` replaces this with the commit; see `.gitattributes`.
const ARCHIVED: &str = "$Format:%H$";
/// Hexadecimal digits that are shown.
const DIGITS: usize = 8;
/// Fold identical functions, which needs LLD, and compress relocations, which needs glibc 2.36.
const SHRINKING: [&str; 2] = ["-Wl,--icf=all", "-Wl,-z,pack-relative-relocs"];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = checked_out().unwrap_or_else(|| ARCHIVED.to_owned());
    let short = commit.get(..DIGITS);
    let short = short.filter(|short| short.bytes().all(|byte| byte.is_ascii_hexdigit()));
    println!("cargo::rustc-env=QUORATE_COMMIT={}", short.unwrap_or_default());
    if env::var("PROFILE").is_ok_and(|profile| profile == "release") && env::var("TARGET") == env::var("HOST") {
        for option in SHRINKING.into_iter().filter(|option| works(option) == Some(true)) {
            println!("cargo::rustc-link-arg-bins={option}");
        }
    }
}

/// Whether a program that is linked with this option runs here.
fn works(option: &str) -> Option<bool> {
    let program = Path::new(&env::var_os("OUT_DIR")?).join("probe");
    let source = program.with_extension("rs");
    fs::write(&source, "fn main() {}").ok()?;
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    rustc
        .args(flags.split_terminator('\x1f'))
        .args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc
        .arg(format!("-Clink-arg={option}"))
        .arg("-o")
        .args([&program, &source]);
    Some(rustc.output().ok()?.status.success() && Command::new(program).status().ok()?.success())
}

/// The commit of the work tree. Also tells cargo which files change with it.
fn checked_out() -> Option<String> {
    // An archive may be unpacked inside an unrelated repository.
    if !Path::new(ROOT).join(".git").exists() {
        return None;
    }
    // Cargo takes a missing path for a change at every build, so only existing ones are named.
    for path in ["HEAD", "reftable"].into_iter().filter_map(git_path) {
        if path.exists() {
            watch(&path);
        }
    }
    // A packed branch has no file until its next commit creates one in this directory.
    if let Some(branch) = git(&["symbolic-ref", "--quiet", "HEAD"]).and_then(|name| git_path(&name))
        && let Some(path) = branch.ancestors().find(|path| path.exists())
    {
        watch(path);
    }
    git(&["rev-parse", "HEAD"])
}

fn watch(path: &Path) {
    println!("cargo::rerun-if-changed={}", path.display());
}

fn git_path(name: &str) -> Option<PathBuf> {
    Some(Path::new(ROOT).join(git(&["rev-parse", "--git-path", name])?))
}

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).current_dir(ROOT).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
