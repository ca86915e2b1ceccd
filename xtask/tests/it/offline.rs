//! The bundle's scripts, with stand-ins for ssh, sudo and other versions of ctr and skopeo.

use std::fs;

use crate::machine::Machine;

const DISCARD: &str = "--local --discard-unpacked-layers";
/// Requires a password on the node `locked`, and runs only the test's own programs.
const SUDO: &str = r#"[ "$NODE" != locked ] || { echo 'sudo: a password is required' >&2; exit 1; }
    [ "$1" != -n ] || shift
    case $1 in "$HOME"/* | mkdir | true) "$@" ;; *) exit 1 ;; esac"#;

/// Nodes with this containerd, whose `ctr images import` has these flags.
fn site(version: &str, flags: &str) -> Machine {
    let machine = Machine::new();
    fs::create_dir(machine.path("images")).unwrap();
    fs::write(machine.path("images/mariadb.tar"), "mariadb").unwrap();
    fs::write(machine.path("images/nvidia_tritonserver.tar"), "triton").unwrap();
    machine.mock("bin/id", "echo 1000");
    machine.mock("bin/ssh", r#"NODE=${1#*@} exec sh -c "$2""#);
    machine.mock("bin/sudo", SUDO);
    let ctr = format!(
        r#"echo "$*" >>"$HOME/ctr"
        case $* in
          *version) printf 'Client:\n  Version:  v1.7.1\n\nServer:\n  Version:  {version}\n' ;;
          *--help) echo '{flags}' ;;
          *import*) printf '%s ' "$(cat)@$NODE" >>"$HOME/loaded"; echo 'unpacking name (sha256:0)...done' ;;
        esac"#
    );
    machine.mock("bin/ctr", &ctr);
    machine
}

#[test]
fn triton_goes_only_to_its_nodes() {
    for (args, loaded, hint) in [
        (
            "--triton g1,g2 g1 me@g2 g10",
            "mariadb@g1 mariadb@g2 mariadb@g10 triton@g1 triton@g2 ",
            false,
        ),
        ("cp g1", "mariadb@cp mariadb@g1 triton@cp triton@g1 ", true),
        ("g1", "mariadb@g1 triton@g1 ", false),
        ("", "mariadb@ triton@ ", false),
    ] {
        let site = site("1.7.27", DISCARD);
        let output = site.assert_run(&format!("load-images {args}"), 0, &[]);
        assert_eq!(site.read("loaded"), loaded);
        assert_eq!(output.contains("--triton"), hint, "{output}");
    }
}

#[test]
fn a_mistyped_triton_option_loads_nothing() {
    let site = site("1.7.27", DISCARD);
    for args in [
        "--triton",
        "--triton , g1",
        "--triton g1",
        "--triton g2 g1",
        "g1 --triton g1",
    ] {
        site.assert_run(&format!("load-images {args}"), 2, &["usage:"]);
    }
    assert_eq!(site.read("ctr"), "");
}

#[test]
fn layers_are_discarded_where_ctr_can() {
    let pin = "io.cri-containerd.pinned=pinned";
    for (version, flags, import) in [
        ("1.6.20", "--no-unpack", "import -\n".to_owned()),
        ("1.7.27", DISCARD, format!("import {DISCARD} -\n")),
        (
            "2.0.0",
            &format!("{DISCARD} --label"),
            format!("import {DISCARD} --label {pin} -\n"),
        ),
    ] {
        let site = site(version, flags);
        site.assert_run("load-images n1", 0, &[]);
        let calls = site.read("ctr");
        assert!(calls.contains(&import) && calls.contains(pin), "{calls}");
    }
}

#[test]
fn a_containerd_that_does_not_pin_is_reported_once() {
    for (versions, warning, count) in [
        ("1.5.9 1.6.20~ds1 v1.7.0 1.7.2-0ubuntu1", "ignores the pin", 1),
        ("1.6.24 1.7.3 v1.7.9-k3s1", "does not refresh the pin", 1),
        ("1.6.25 1.7.10 1.7.20 v2.0.0", "warning", 0),
    ] {
        for version in versions.split(' ') {
            let output = site(version, "").assert_run("load-images n1", 0, &[]);
            assert_eq!(output.matches(warning).count(), count, "{version}: {output}");
        }
    }
}

#[test]
fn a_sudo_that_needs_a_password_is_found_before_any_change() {
    let site = site("1.7.27", DISCARD);
    site.mock("volumes", r#"FOLDER="$HOME/srv" exec "$HOME/local-volumes" "$@""#);
    for command in ["load-images n1 locked", "volumes n1 locked"] {
        site.assert_run(command, 1, &["locked: cannot use sudo", "NOPASSWD"]);
    }
    assert!(!site.path("loaded").exists() && !site.path("srv").exists());
    site.assert_run("volumes n1", 0, &["PersistentVolume"]);
    assert!(site.path("srv/12").is_dir());
}

#[test]
fn images_are_fetched_with_a_skopeo_that_lacks_no_tags() {
    let machine = Machine::new();
    machine.mock("quorate", "echo redis:7.2");
    let skopeo = r#"case $* in
          *--no-tags*) echo 'unknown flag: --no-tags' >&2; exit 1 ;;
          copy*) : >"$(echo "$4" | cut -d : -f 2)" ;;
          'inspect --raw docker://docker.io/library/redis:7.2') echo index ;;
          manifest-digest*) echo "sha256:$(cat "$2")" ;;
        esac"#;
    machine.mock("bin/skopeo", skopeo);
    machine.assert_run("fetch-images tier", 0, &["images/redis_7.2.tar"]);
    assert_eq!(machine.read("images/DIGESTS"), "redis:7.2 sha256:index\n");
    assert_eq!(fs::read_dir(machine.path("images")).unwrap().count(), 2);
}
