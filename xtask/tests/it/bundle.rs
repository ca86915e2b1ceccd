//! `xtask bundle` with a stand-in for the program, and the removal script of its Debian package.

use std::{env, fs};

use crate::machine::Machine;

const CARGO: &str = r#"if [ "$1" = build ]; then
      mkdir -p "$CARGO_TARGET_DIR/release" && cp "$HOME/quorate" "$CARGO_TARGET_DIR/release"
    else
      echo '{"packages": [{"name": "quorate", "version": "1.0.0", "id": "quorate", "dependencies": [], "targets": [], "features": {},
        "manifest_path": "/"}], "workspace_members": [], "resolve": {"nodes": []}, "workspace_root": "/", "target_directory": "/",
        "version": 1}' | tr -d '\n'
    fi"#;

/// Its `xtask` may allocate 32 MiB, and its image has 48.
fn builder(glibc: &str) -> Machine {
    let machine = Machine::new();
    machine.mock("quorate", "echo triton");
    machine.mock("bin/cargo", CARGO);
    machine.mock("bin/getconf", &format!("echo glibc {glibc}"));
    let skopeo = r#"[ "$1" != copy ] || { pwd >"$HOME/staging"; truncate -s 48M images/triton.tar.part; }"#;
    machine.mock("bin/skopeo", skopeo);
    // Without compression, the finished bundle exceeds the limit too.
    machine.mock("bin/gzip", "cat");
    machine.mock("bin/dpkg-deb", r#"cp -r "$4/DEBIAN" "$HOME""#);
    let xtask = format!(
        r#"ulimit -d 32768; CARGO_MANIFEST_DIR='{}' CARGO_TARGET_DIR="$HOME/target" exec '{}' "$@""#,
        env::current_dir().unwrap().display(),
        env!("CARGO_BIN_EXE_xtask")
    );
    machine.mock("xtask", &xtask);
    machine
}

#[test]
fn an_image_larger_than_memory_is_bundled_in_the_target_directory() {
    let machine = builder("2.35");
    let output = machine.assert_run("xtask bundle --with-images=ai-platform", 0, &[]);
    let staging = machine.read("staging");
    assert!(staging.contains("/target/bundle-"), "{staging}");
    assert!(!fs::exists(staging.trim()).unwrap());

    let check =
        "cd && sha256sum target/*.tar.gz && tar -x <$(echo target/*.tar.gz) && cd quorate-* && sha256sum -c SHA256SUMS";
    machine.mock("check", check);
    let (_, digest) = output.trim().rsplit_once("sha256:").unwrap();
    machine.assert_run("check", 0, &[digest, "images/triton.tar: OK"]);
}

#[test]
fn an_old_glibc_is_refused_before_the_build() {
    let machine = builder("2.31");
    for command in ["xtask bundle", "xtask image"] {
        machine.assert_run(command, 1, &["glibc 2.31 is too old"]);
    }
    assert!(!machine.path("target").exists());
}

#[test]
fn removing_the_package_stops_its_services_and_upgrading_it_does_not() {
    let machine = builder("2.35");
    machine.assert_run("xtask bundle", 0, &[]);
    let systemctl = r#"case $1 in
          list-unit-files) printf 'quorate-%s.service enabled enabled\n' agent node redis-1 ;;
          *) echo "$*" >>"$HOME/systemctl" ;;
        esac"#;
    machine.mock("bin/systemctl", systemctl);
    machine.mock("prerm", r#"DPKG_ROOT=$HOME exec "$HOME/DEBIAN/prerm" "$@""#);
    machine.assert_run("prerm remove", 0, &[]);
    assert_eq!(machine.read("systemctl"), "", "systemd is not running");

    fs::create_dir_all(machine.path("run/systemd/system")).unwrap();
    for command in ["prerm upgrade 9.0", "prerm failed-upgrade 0.1", "prerm deconfigure"] {
        machine.assert_run(command, 0, &[]);
    }
    assert_eq!(machine.read("systemctl"), "");
    machine.assert_run("prerm remove", 0, &[]);
    assert_eq!(
        machine.read("systemctl"),
        "disable --now quorate-agent.service quorate-redis-1.service\n"
    );
}
