//! The Kubernetes folders that each release generated regenerate with the settings that they were installed with.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{BINARY, RELEASES, fixture};

/// A copy of one of a release's overlays.
struct Folder {
    dir: PathBuf,
    _root: TempDir,
}

impl Folder {
    fn of(commit: &str, overlay: &str) -> Self {
        let (root, archive) = (tempfile::tempdir().unwrap(), fixture(commit, "overlays.tar.gz"));
        let status = Command::new("tar").arg("-xzf").arg(archive).current_dir(&root).status();
        assert!(status.unwrap().success());
        Self {
            dir: root.path().join(overlay),
            _root: root,
        }
    }

    fn run(&self) -> Output {
        let mut command = Command::new(BINARY);
        command.env_clear().arg("manifests").arg(&self.dir).output().unwrap()
    }

    fn generate(&self) {
        let output = self.run();
        assert!(output.status.success(), "{output:?}");
    }

    fn edit(&self, file: &str, from: &str, to: &str) {
        let text = fs::read_to_string(self.dir.join(file)).unwrap();
        assert!(text.contains(from), "{file} lacks {from}");
        fs::write(self.dir.join(file), text.replace(from, to)).unwrap();
    }

    fn documents(&self, file: &str) -> Vec<Value> {
        serde_saphyr::from_multiple(&fs::read_to_string(self.dir.join(file)).unwrap()).unwrap()
    }

    /// The settings that must not change under an installed site, as the applied objects have them.
    fn settings(&self) -> BTreeMap<String, Value> {
        let mut found = BTreeMap::new();
        let files = self.documents("kustomization.yaml").remove(0)["resources"].take();
        for object in list(&files).flat_map(|file| self.documents(file.as_str().unwrap())) {
            let name = object["metadata"]["name"].as_str().unwrap();
            let mut put = |key: &str, value: Value| found.insert(format!("{name} {key}"), value);
            let pod = &object["spec"]["template"]["spec"];
            match (object["kind"].as_str().unwrap(), name) {
                ("Namespace", _) => put("namespace", true.into()),
                ("StatefulSet", _) => {
                    let claims = list(&object["spec"]["volumeClaimTemplates"]);
                    put(
                        "disk",
                        claims
                            .map(|it| it["spec"]["resources"]["requests"]["storage"].clone())
                            .collect(),
                    );
                    put("flags", words(pod, &["-dir=", "-minFreeSpace"]));
                    put("sidecar", words(pod, &["quorate-sidecar-"]))
                }
                ("Deployment", "triton-default") => {
                    let server = list(&pod["containers"]).find(|it| it["name"] == "triton");
                    put("program", server.unwrap()["command"][0].clone())
                }
                ("Service", "triton") => put("target", object["spec"]["selector"]["app.kubernetes.io/name"].clone()),
                ("DaemonSet", "inference-route") => put("exists", true.into()),
                ("ServiceAccount", "triton") => put("accounts", object["metadata"]["annotations"].clone()),
                _ => None,
            };
        }
        let supervisor = self.documents("config/supervisor-0.yaml").remove(0);
        for (name, store) in supervisor["seaweedfs"].as_object().into_iter().flatten() {
            found.insert(
                format!("{name} default_policy"),
                (store["default_policy"] == true).into(),
            );
        }
        found
    }

    /// Regenerates the folder twice: from the old output, and from the lock file. Returns the settings that it kept.
    fn assert_keeps_its_settings(&self) -> BTreeMap<String, Value> {
        let before = self.settings();
        for _ in 0..2 {
            self.generate();
            assert_eq!(self.settings(), before);
        }
        before
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The strings in `value` that begin with one of `prefixes`.
fn words(value: &Value, prefixes: &[&str]) -> Value {
    let text = value.to_string();
    let words = text.split('"');
    words
        .filter(|word| prefixes.iter().any(|it| word.starts_with(it)))
        .collect()
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    found
}

#[test]
fn three_nodes_keep_their_settings() {
    for commit in &RELEASES[1..] {
        let kept = Folder::of(commit, "three-node").assert_keeps_its_settings();
        assert_eq!(kept["mariadb disk"], json!(["100Gi"]), "{commit}");
    }
}

#[test]
fn a_platform_of_0_2_0_gets_none_of_the_later_defaults() {
    let folder = Folder::of("a4689aa4", "ai-platform");
    // A new cluster of this size would get a larger disk.
    folder.edit("quorate.yaml", "redis:\n", "redis:\n  memory_mib: 16384\n");
    let kept = folder.assert_keeps_its_settings();
    for (setting, value) in [
        ("redis disk", json!(["10Gi"])),
        ("seaweedfs default_policy", json!(true)),
        ("seaweedfs-volume flags", json!(["-dir=/data"])),
        ("seaweedfs-filer sidecar", json!(["quorate-sidecar-mariadb"])),
        ("triton target", json!("triton-default")),
        ("triton accounts", Value::Null),
        ("triton-default program", json!("tritonserver")),
    ] {
        assert_eq!(kept[setting], value, "{setting}");
    }
}

#[test]
fn a_platform_of_0_3_0_keeps_its_defaults_without_naming_them() {
    let folder = Folder::of("5cbeefc5", "ai-platform");
    for line in [
        "  route: true\n",
        "  own_s3_accounts: true\n",
        "      require_gpu: true\n",
    ] {
        folder.edit("quorate.yaml", line, "");
    }
    let kept = folder.assert_keeps_its_settings();
    assert_eq!(
        kept["seaweedfs-volume flags"],
        json!(["-dir=/data", "-minFreeSpace=15"])
    );
    assert_eq!(kept["triton target"], "inference-route");
    assert_eq!(kept["triton accounts"], json!({"quorate.io/own-s3-accounts": "true"}));
    assert_ne!(kept["triton-default program"], "tritonserver");
}

#[test]
fn a_platform_of_0_4_0_keeps_the_settings_of_its_lock_file() {
    let folder = Folder::of("cc39f40a", "ai-platform");
    assert!(folder.dir.join("quorate.lock").exists());
    assert_eq!(folder.assert_keeps_its_settings()["triton target"], "inference-route");
}

/// Release 0.1.0 had no such key, and its overlay has no SeaweedFS.
#[test]
fn a_store_without_the_default_policy_does_not_get_it() {
    let folder = Folder::of("a4689aa4", "ai-platform");
    folder.edit("config/supervisor-0.yaml", "    default_policy: true\n", "");
    assert_eq!(folder.assert_keeps_its_settings()["seaweedfs default_policy"], false);
}

/// The platforms of these releases have no lock file yet.
#[test]
fn the_first_run_already_guards_clusters_and_the_filers_database() {
    for commit in ["a4689aa4", "5cbeefc5"] {
        for (from, to, refusal) in [
            (
                "secrets:",
                "clusters: {other: {}}\nsecrets:",
                "would remove the MariaDB cluster `mariadb`",
            ),
            (
                "platform:\n",
                "clusters: {a: {}, mariadb: {}}\nplatform:\n  database: mariadb\n",
                "from `mariadb` to `a`",
            ),
        ] {
            let folder = Folder::of(commit, "ai-platform");
            folder.edit("quorate.yaml", &format!("\n{from}"), &format!("\n{to}"));
            let (before, output) = (files(&folder.dir), folder.run());
            assert_eq!(output.status.code(), Some(2), "{output:?}");
            assert!(String::from_utf8_lossy(&output.stderr).contains(refusal), "{output:?}");
            assert!(files(&folder.dir) == before);
        }
    }
}

#[test]
fn an_old_file_that_is_unusable_is_an_error_that_changes_nothing() {
    type Damage = fn(&Path, &str);
    let damages: [(&str, Damage); 6] = [
        ("deleted", |_, _| ()),
        ("a directory", |path, _| fs::create_dir(path).unwrap()),
        ("empty", |path, _| fs::write(path, "").unwrap()),
        ("binary", |path, _| fs::write(path, b"\xc3\x28\x00").unwrap()),
        ("in conflict", |path, text| {
            fs::write(path, format!("<<<<<<< HEAD\n{text}=======\n")).unwrap();
        }),
        ("truncated", |path, text| {
            fs::write(path, &text[..text.len() / 2]).unwrap();
        }),
    ];
    for file in [
        "config/supervisor-0.yaml",
        "namespace.yaml",
        "kustomization.yaml",
        "redis.yaml",
        "seaweedfs.yaml",
        "platform/triton.yaml",
    ] {
        for (state, damage) in damages {
            let folder = Folder::of("5cbeefc5", "ai-platform");
            let path = folder.dir.join(file);
            let text = fs::read_to_string(&path).unwrap();
            fs::remove_file(&path).unwrap();
            damage(&path, &text);
            let (before, output) = (files(&folder.dir), folder.run());
            assert_eq!(output.status.code(), Some(4), "{file} is {state}: {output:?}");
            assert!(String::from_utf8_lossy(&output.stderr).contains(file), "{output:?}");
            assert!(files(&folder.dir) == before, "{file} is {state}");
        }
    }
}
