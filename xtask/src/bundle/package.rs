//! The Debian package: program, systemd units, completions, guides.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::Context as _;

use super::{VERSION, copy, guides, put, run_checked};
use crate::image::architecture;

/// Shells and where Debian looks for their completions.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/quorate"),
    ("zsh", "usr/share/zsh/vendor-completions/_quorate"),
    ("fish", "usr/share/fish/vendor_completions.d/quorate.fish"),
];
/// Attempts to run a program that was just written, and the pause between them.
const BUSY_ATTEMPTS: u32 = 100;
const BUSY_PAUSE: Duration = Duration::from_millis(10);
/// The `postinst` script. It creates the user that runs supervisors and routers. It starts and restarts no service,
/// because an upgrade must restart them in a specific order.
const AFTER_INSTALL: &str = "#!/bin/sh
set -e
[ \"$1\" = configure ] || exit 0
if ! getent passwd quorate >/dev/null; then
  useradd --system --user-group --no-create-home --home-dir /var/lib/quorate --shell /usr/sbin/nologin quorate
fi
install -d -m 755 /etc/quorate
[ ! -d /run/systemd/system ] || systemctl daemon-reload
";
/// Stops the services on removal, never on upgrade. They are disabled too: the units of `quorate init` outlive the package, and would
/// restart without end. `quorate-node.service` belongs to `prepare-node` and does not run the program.
const BEFORE_REMOVAL: &str = r#"#!/bin/sh
set -e
[ "$1" = remove ] && [ -d "${DPKG_ROOT-}/run/systemd/system" ] || exit 0
units=$(systemctl list-unit-files --no-legend --full 'quorate-*.service' | sed '/^quorate-node\.service /d; s/ .*//')
[ -z "$units" ] || systemctl disable --now $units
"#;

/// Writes `quorate_VERSION_ARCH.deb` into `dir`.
pub(super) fn write(root: &Path, program: &[u8], dir: &Path) -> anyhow::Result<()> {
    let architecture = architecture();
    let work = tempfile::tempdir().context("making a folder for the package")?;
    let tree = work.path().join("tree");
    put(&tree.join("usr/bin/quorate"), program, 0o755)?;
    for (shell, path) in COMPLETIONS {
        let mut command = Command::new(tree.join("usr/bin/quorate"));
        command.args(["completions", shell]);
        let mut output = command.output();
        // When another thread forks, as in tests, the child briefly holds the file open for writing, and running it
        // fails with ETXTBSY.
        for _ in 0..BUSY_ATTEMPTS {
            if !matches!(&output, Err(error) if error.kind() == ErrorKind::ExecutableFileBusy) {
                break;
            }
            sleep(BUSY_PAUSE);
            output = command.output();
        }
        put(
            &tree.join(path),
            &output.context("asking for completions")?.stdout,
            0o644,
        )?;
    }
    copy(&root.join("manifests/systemd"), &tree.join("usr/lib/systemd/system"))?;
    guides::copy(root, &[("docs", "usr/share/doc/quorate")], &tree)?;
    copy(&root.join("LICENSE"), &tree.join("usr/share/doc/quorate/copyright"))?;
    put(&tree.join("DEBIAN/postinst"), AFTER_INSTALL.as_bytes(), 0o755)?;
    put(&tree.join("DEBIAN/prerm"), BEFORE_REMOVAL.as_bytes(), 0o755)?;
    let control = format!(
        "Package: quorate\nVersion: {VERSION}\nArchitecture: {architecture}\nMaintainer: The Quorate maintainers <maintainers@quorate.invalid>\n\
         Section: database\nPriority: optional\nDepends: passwd\nRecommends: mariadb-server, mariadb-backup\n\
         Description: Keeps MariaDB, Redis Cluster and SeaweedFS open for writes\n \
         Supervisors agree on who may write, agents make it true beside each server,\n \
         and routers give applications one local address.\n"
    );
    put(&tree.join("DEBIAN/control"), control.as_bytes(), 0o644)?;
    fs::create_dir_all(dir)?;
    // All files are dated to the Unix epoch, so that the build is reproducible.
    let mut build = Command::new("dpkg-deb");
    build
        .env("SOURCE_DATE_EPOCH", "0")
        // The default, xz, takes over 100 MiB of memory for each core.
        .args(["-Zgzip", "--root-owner-group", "--build"])
        .arg(&tree)
        .arg(dir.join(format!("quorate_{VERSION}_{architecture}.deb")));
    run_checked(&mut build)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::Context;

    #[test]
    fn the_package_has_the_program_its_units_and_its_completions() {
        let dir = tempfile::tempdir().unwrap();
        let program = b"#!/bin/sh\necho \"$@\"\n";
        write(Context::discover(false).unwrap().root(), program, dir.path()).unwrap();
        let package = fs::read_dir(dir.path()).unwrap().next().unwrap().unwrap().path();
        let listed = Command::new("dpkg-deb")
            .arg("--contents")
            .arg(&package)
            .output()
            .unwrap();
        let listed = String::from_utf8(listed.stdout).unwrap();
        for wanted in [
            "-rwxr-xr-x root/root",
            "./usr/bin/quorate",
            "./usr/lib/systemd/system/quorate-agent.service",
            "./usr/share/bash-completion/completions/quorate",
            "./usr/share/doc/quorate/install.md",
        ] {
            assert!(listed.contains(wanted), "{wanted} is missing: {listed}");
        }
    }
}
