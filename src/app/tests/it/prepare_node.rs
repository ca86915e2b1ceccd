//! Runs the node preparation script on a scratch root.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

const FSTAB: &str = "UUID=1 /swap ext4 defaults 0 1\n/swap.img\tnone\tswap\tsw 0 0\n";
const STATIC_ADDRESS: &str = "--time-server 10.0.0.10 --address 10.0.0.11/24 --interface eno1 --gateway=10.0.0.1";
const SOURCE: &str = "source /etc/network/interfaces.d/*\n";

struct Root(TempDir);

impl Root {
    fn new() -> Self {
        let root = Self(tempfile::tempdir().unwrap());
        root.write("etc/fstab", FSTAB);
        root.write(
            "etc/chrony/chrony.conf",
            "confdir /etc/chrony/conf.d\npool 2.debian.pool.ntp.org iburst\n",
        );
        root.write("etc/network/interfaces", SOURCE);
        root
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.0.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap()
    }

    /// Returns standard output and standard error.
    fn prepare(&self, options: &str, expected: i32) -> String {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../manifests/node/prepare-node");
        let output = Command::new(script)
            .arg("--root")
            .arg(self.0.path())
            .args(options.split_whitespace())
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(expected), "{options}: {text}");
        text
    }

    fn assert_unchanged(&self) {
        assert_eq!(self.read("etc/fstab"), FSTAB);
        assert_eq!(fs::read_dir(self.0.path().join("etc")).unwrap().count(), 3);
    }
}

#[test]
fn a_node_is_prepared_once() {
    let root = Root::new();
    assert!(
        root.prepare(&format!("{STATIC_ADDRESS} --dry-run"), 0)
            .contains("-/swap.img")
    );
    root.assert_unchanged();

    root.prepare(STATIC_ADDRESS, 0);
    assert_eq!(
        root.read("etc/fstab"),
        FSTAB.replace("/swap.img", "# disabled by prepare-node: /swap.img")
    );
    assert!(
        root.read("etc/network/interfaces.d/quorate")
            .contains("address 10.0.0.11/24")
    );
    assert!(
        root.read("etc/modules-load.d/quorate.conf")
            .contains("\nbr_netfilter\n")
    );
    assert!(!root.read("etc/chrony/chrony.conf").contains("\npool"));
    assert_eq!(root.read("etc/chrony/conf.d/quorate.conf"), "server 10.0.0.10 iburst\n");
    assert!(
        root.read("etc/systemd/system/multi-user.target.wants/quorate-node.service")
            .contains("swapoff")
    );
    assert_eq!(root.prepare(STATIC_ADDRESS, 0), "");

    root.write("etc/netplan/00-installer.yaml", "");
    root.prepare(&format!("{STATIC_ADDRESS} --dns 10.0.0.2"), 0);
    let netplan: serde_json::Value = serde_saphyr::from_str(&root.read("etc/netplan/99-quorate.yaml")).unwrap();
    assert_eq!(
        netplan["network"]["ethernets"]["eno1"]["nameservers"]["addresses"][0],
        "10.0.0.2"
    );
}

#[test]
fn a_chrony_without_confdir_includes_the_settings_once() {
    for (before, added) in [
        ("makestep 1 3", "\ninclude /etc/chrony/conf.d/quorate.conf\n"),
        ("include /etc/chrony/conf.d/*.conf\n", ""),
        ("confdir /etc/chrony/conf.d\n", ""),
    ] {
        let root = Root::new();
        root.write("etc/chrony/chrony.conf", before);
        root.prepare("--time-server ntp", 0);
        assert_eq!(root.prepare("--time-server ntp", 0), "");
        assert_eq!(root.read("etc/chrony/chrony.conf"), format!("{before}{added}"));
    }
}

#[test]
fn invalid_options_and_conflicts_change_nothing() {
    let root = Root::new();
    root.write("etc/network/interfaces", &format!("{SOURCE}iface eno1 inet dhcp\n"));
    for (options, expected) in [
        ("", "give --time-server"),
        ("--time-server", "--time-server is ''"),
        ("--serve-time 10.0.0.256/24", "such as 10.0.0.0/24"),
        ("--time-server ntp --address 10.0.0.11/24", "--gateway"),
        (STATIC_ADDRESS, "eno1 is already configured"),
    ] {
        let text = root.prepare(options, 2);
        assert!(text.contains(expected), "{options}: {text}");
        root.assert_unchanged();
    }
}
