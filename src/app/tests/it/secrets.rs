//! The secrets in the files of `init` and `manifests`. The suite `accounts` rotates them on real servers.

use std::fs;
use std::path::Path;

use crate::{run, text};

const HOSTS: &str = "hosts: {a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3}
supervisors: [a, b, c]
routers: [a]
mariadb: {hosts: [a, b, c]}
redis: {hosts: [a, b, c]}
seaweedfs: {hosts: [a, b, c]}
";
const KUBERNETES: &str = "redis: {}\nseaweedfs: {}\n";
const SITES: [(&str, &str, &str); 2] = [("init", "hosts.yaml", HOSTS), ("manifests", "quorate.yaml", KUBERNETES)];
const SHOP: &str = "accounts: {shop: {databases: [shop], redis_prefix: '{shop}:', buckets: [shop]}}\n";

fn generate(dir: &Path, (command, file, settings): (&str, &str, &str), more: &str) {
    fs::write(dir.join(file), format!("{settings}{more}")).unwrap();
    let (code, _, error) = run(&[command, text(dir)]);
    assert_eq!(code, 0, "{error}");
}

fn read(dir: &Path, file: &str) -> String {
    fs::read_to_string(dir.join(file)).unwrap()
}

#[test]
fn a_secret_that_was_changed_or_deleted_by_hand_is_refused_with_the_command_that_replaces_it() {
    for site in SITES {
        let dir = tempfile::tempdir().unwrap();
        generate(dir.path(), site, SHOP);
        for name in [
            "token",
            "seaweedfs",
            "redis",
            "s3",
            "mariadb/replication",
            "mariadb/admin",
            "accounts/shop",
        ] {
            let path = dir.path().join("secrets").join(name);
            let original = fs::read(&path).unwrap();
            for change in [&(|| fs::remove_file(&path)) as &dyn Fn() -> _, &|| {
                fs::write(&path, "a-password-of-my-own")
            }] {
                change().unwrap();
                let (code, _, error) = run(&[site.0, text(dir.path())]);
                assert!(
                    code == 4 && error.contains(&format!("quorate secrets rotate DIR {name}")),
                    "{name}: {error}"
                );
            }
            fs::write(&path, original).unwrap();
        }
    }
}

#[test]
fn a_sidecar_of_a_new_site_lacks_the_password_of_redis_and_an_older_site_keeps_its_behaviour() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let sidecar = || {
        let files = fs::read_dir(dir.join("sidecar-mariadb")).unwrap();
        String::from_iter(files.map(|it| fs::read_to_string(it.unwrap().path()).unwrap()))
    };
    generate(dir, SITES[1], "");
    let password = read(dir, "secrets/redis");
    assert!(!sidecar().contains(&password) && sidecar().contains("keyless_scripts: guard"));
    let lock = read(dir, "quorate.lock");
    let older = lock
        .lines()
        .filter(|line| !line.contains("guards_scripts") && !line.contains("router_user"));
    fs::write(dir.join("quorate.lock"), Vec::from_iter(older).join("\n")).unwrap();
    generate(dir, SITES[1], "");
    assert!(sidecar().contains(&password) && !sidecar().contains("keyless_scripts"));
}

#[test]
fn the_task_that_locks_an_account_stays_when_the_last_one_is_removed() {
    for (site, file, task) in [
        (SITES[0], "hosts/a/contents", "quorate-accounts.service"),
        (SITES[1], "supervisors.yaml", "apply-accounts"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        for (accounts, is_expected) in [("", false), (SHOP, true), ("", true)] {
            generate(dir.path(), site, accounts);
            assert_eq!(
                read(dir.path(), file).contains(task),
                is_expected,
                "{file} with {accounts:?}"
            );
        }
        assert!(!dir.path().join("secrets/accounts/shop.env").exists());
    }
}
