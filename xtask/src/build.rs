//! Variants of the program. They share one build directory, so a variant compiles only the crates that differ.

use std::path::PathBuf;
use std::process::Command;

use crate::context::Context;

/// How the program is compiled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Profile {
    /// Optimised
    #[value(alias = "quick")]
    Release,
    /// As in `make verify`: optimised, with assertions and failpoints
    Verify,
    /// As in `make test`
    #[value(alias = "dev")]
    Tested,
}

/// How it is linked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Linkage {
    Dynamic,
    /// Also runs in images with another C library, or none.
    Static,
}

/// Builds a variant, and returns its path. Each has its own, so that none replaces the program of a plain `cargo build`.
pub(crate) fn program(context: &Context, profile: Profile, linkage: Linkage) -> anyhow::Result<PathBuf> {
    let output = context.target().join(format!("{profile:?}-{linkage:?}").to_lowercase());
    let (name, folder, selection): (_, _, &[&str]) = match profile {
        Profile::Release => ("release", "release", &["--package=quorate"]),
        Profile::Verify => (
            "release",
            "release",
            &["--package=quorate", "--config=.cargo/verify.toml"],
        ),
        Profile::Tested => ("dev", "debug", &["--workspace", "--bin=quorate", "--examples"]),
    };
    let mut cargo = context.cargo(&["build", "--locked", "--profile", name]);
    cargo
        .args(selection)
        .env("CARGO_BUILD_BUILD_DIR", context.target())
        .env("CARGO_TARGET_DIR", &output);
    if linkage == Linkage::Static {
        let glibc = context.run(Command::new(context.root().join("scripts/check-glibc.sh")))?;
        anyhow::ensure!(glibc.success(), "cannot link the program statically; see above");
        // RUSTFLAGS would recompile every crate, so a wrapper adds the flag to the last one. Cargo ignores wrappers, and keeps this
        // artifact apart because its settings differ.
        cargo.env("RUSTC_WRAPPER", context.root().join("scripts/link-static.sh"));
        for setting in ["strip='symbols'", "codegen-units=2"] {
            cargo.arg(format!("--config=profile.{name}.package.quorate.{setting}"));
        }
    }
    anyhow::ensure!(context.run(cargo)?.success(), "the program does not build; see above");
    Ok(output.join(folder).join("quorate"))
}
