//! `hosts.lock` and `quorate.lock`: what determines the output, and the changes that are refused.

mod site;

use std::fs;

use self::site::{HOSTS, KUBERNETES, Site};

/// No value is a default.
const OLD_LOCK: &str = "namespace: quorate
mariadb: [mariadb]
redis: {redis: {disk_size: 7Gi}}
seaweedfs: {seaweedfs: {default_policy: false, database: mariadb}}
platform: {route: false, own_s3_accounts: false, pools_without_gpu_check: [default]}
format: 1
";

fn old_site() -> Site {
    let site = Site::empty(KUBERNETES);
    site.put(KUBERNETES.input, KUBERNETES.settings);
    site.put(KUBERNETES.lock, OLD_LOCK);
    site.generate();
    site
}

#[test]
fn input_lock_file_and_secrets_alone_determine_the_output() {
    for site in [Site::new(HOSTS), Site::new(KUBERNETES), old_site()] {
        let (expected, copy) = (site.files(), Site::empty(site.kind));
        for (file, content) in expected.iter().filter(|(file, _)| site.is_input(file)) {
            copy.put(file, content);
        }
        copy.generate();
        copy.assert_has(&expected);

        for file in expected.keys().filter(|file| !site.is_input(file)) {
            site.put(file, b"\xff damaged");
        }
        site.generate();
        site.assert_has(&expected);
    }
}

#[test]
fn a_deleted_lock_file_is_derived_from_the_output() {
    for site in [Site::new(HOSTS), Site::new(KUBERNETES), old_site()] {
        let expected = site.files();
        fs::remove_file(site.path(site.kind.lock)).unwrap();
        site.generate();
        site.assert_has(&expected);
    }
}

#[test]
fn the_lock_file_replaces_defaults_and_the_input_overrules_it() {
    let has_new_defaults = |site: &Site| {
        let has = |file: &str, word: &str| site.read(file).contains(word);
        [
            has("redis.yaml", "storage: 10Gi"),
            has("config/supervisor-0.yaml", "default_policy: true"),
            has("seaweedfs.yaml", "-minFreeSpace=15"),
            has("platform/triton.yaml", "kind: DaemonSet"),
            has("platform/triton.yaml", "own-s3-accounts"),
            has("platform/triton.yaml", "libcuda"),
        ]
    };
    assert_eq!(has_new_defaults(&Site::new(KUBERNETES)), [true; 6]);
    let site = old_site();
    assert_eq!(has_new_defaults(&site), [false; 6]);

    site.edit("{default: {cache: local}}", "{}");
    site.generate();
    site.put(KUBERNETES.input, KUBERNETES.settings);
    site.generate();
    assert_eq!(
        has_new_defaults(&site)[3..5],
        [false; 2],
        "a platform outlasts its pools"
    );

    site.edit("redis: {", "redis: {disk: {size: 10Gi}");
    site.edit(
        "seaweedfs: {",
        "seaweedfs: {default_policy: true, settings: {volume: {minFreeSpace: 15}}",
    );
    site.edit("platform: {", "platform: {route: true, own_s3_accounts: true, ");
    site.edit("cache: local", "cache: local, require_gpu: true");
    site.generate();
    assert_eq!(has_new_defaults(&site), [true; 6]);
    site.put(KUBERNETES.input, KUBERNETES.settings);
    site.generate();
    assert_eq!(has_new_defaults(&site), [true; 6], "the lock file has recorded them");
}

/// `quorate upgrade` refuses a folder that another run would change.
#[test]
fn the_run_after_an_edit_changes_nothing() {
    for (from, to) in [
        ("cache: local", "cache: local, gpus: 0"),
        ("{default: {cache: local}}", "{}"),
    ] {
        let site = old_site();
        site.edit(from, to);
        site.generate();
        let expected = site.files();
        site.generate();
        site.assert_has(&expected);
    }
}

#[test]
fn an_unusable_lock_file_is_an_error_that_changes_nothing() {
    for kind in [HOSTS, KUBERNETES] {
        let site = Site::new(kind);
        let lock = site.read(kind.lock);
        let truncated = lock.match_indices(['\n', ':']).map(|(at, _)| &lock[..at]);
        let garbled = [
            String::new(),
            lock.replace("redis:\n", "reddis:\n"),
            lock.replace("default_policy: true", "default_policy: 7"),
            lock.replace("default_policy: true", "default_policy:"),
            lock.replace("    default_policy: true\n", ""),
            lock.replace(&format!("- {}\n", kind.mariadb), ""),
            format!("<<<<<<< HEAD\n{lock}=======\n{lock}>>>>>>> theirs\n"),
        ];
        for content in truncated
            .map(str::to_owned)
            .chain(garbled)
            .filter(|it| it != lock.trim_end())
        {
            site.put(kind.lock, &content);
            assert!(site.refuses(&[], kind.lock).contains("restore it"), "{content}");
        }
        site.put(kind.lock, lock.replace("format: 1", "format: 2"));
        site.refuses(&[], "use the release that wrote it");
        site.put(kind.lock, b"\xc3\x28\x00");
        site.refuses(&[], kind.lock);
        fs::remove_file(site.path(kind.lock)).unwrap();
        fs::create_dir(site.path(kind.lock)).unwrap();
        site.refuses(&[], kind.lock);
        fs::remove_dir(site.path(kind.lock)).unwrap();
        std::os::unix::fs::symlink("elsewhere", site.path(kind.lock)).unwrap();
        assert_eq!(site.run(&[]).0, 2);
    }
    let site = Site::new(KUBERNETES);
    site.put(KUBERNETES.lock, OLD_LOCK.replace("7Gi", "7 GB"));
    site.refuses(&[], "redis.redis.disk_size");
}

#[test]
fn a_lock_file_from_a_windows_editor_is_read() {
    let site = old_site();
    let expected = site.files();
    let edited = format!(
        "\u{feff}{}",
        site.read(KUBERNETES.lock).trim_end().replace('\n', "\r\n")
    );
    for bytes in [
        Vec::from_iter(edited.encode_utf16().flat_map(u16::to_le_bytes)),
        edited.into_bytes(),
    ] {
        site.put(KUBERNETES.lock, bytes);
        site.generate();
        site.assert_has(&expected);
    }
}

#[test]
fn hosts_without_a_lock_file_are_guarded_by_their_supervisors_configuration() {
    let site = Site::new(HOSTS);
    fs::remove_file(site.path(HOSTS.lock)).unwrap();
    site.edit("redis:", "# redis:");
    site.refuses(&[], "would remove the Redis Cluster `redis`");
    let config = |host: &str| format!("hosts/{host}/etc/quorate/supervisor.yaml");
    let intact = site.read(&config("a"));
    for damaged in [&b""[..], b"\xc3\x28", b"{", &intact.as_bytes()[..intact.len() / 2]] {
        site.put(config("a"), damaged);
        site.refuses(&[], &config("a"));
    }
    for host in ["a", "b", "c"] {
        fs::remove_file(site.path(config(host))).unwrap();
    }
    site.refuses(&[], "has no supervisor's configuration");
}

#[test]
fn a_dropped_cluster_needs_the_flag_and_an_added_one_does_not() {
    for kind in [HOSTS, KUBERNETES] {
        let site = Site::new(kind);
        site.refuses(&["--remove-cluster", "redis"], "which the settings still have");
        site.edit("\nredis:", "\n# redis:");
        site.refuses(
            &["--remove-cluster", "reddis"],
            "would remove the Redis Cluster `redis`",
        );
        site.removes(&["redis"]);
        assert!(!site.read(kind.lock).contains("redis"));
        assert_eq!(
            site.run(&["--remove-cluster", "redis"]).0,
            0,
            "the command can be repeated"
        );
        site.put(kind.input, kind.settings);
        site.generate();
    }
    let site = Site::with(KUBERNETES, "redis: {}\nseaweedfs: {}\n");
    site.put(
        KUBERNETES.input,
        "clusters: {mariadb: {}, second: {}}\nredis: [{}, {name: hot, port: 6381}]\nseaweedfs: [{}, {name: cold, port: 8335}]\n",
    );
    site.generate();
}

#[test]
fn a_renamed_cluster_needs_the_flag() {
    let site = Site::new(HOSTS);
    site.edit("routers:", "name: shop\nrouters:");
    site.removes(&["main"]);
    let site = Site::new(KUBERNETES);
    site.edit("redis: {", "redis: {name: sessions");
    site.edit("seaweedfs: {", "seaweedfs: {name: objects");
    site.removes(&["redis", "seaweedfs"]);
}

#[test]
fn a_deleted_or_emptied_input_needs_the_flag() {
    for kind in [HOSTS, KUBERNETES] {
        let site = Site::new(kind);
        fs::remove_file(site.path(kind.input)).unwrap();
        site.removes(&[kind.mariadb, "redis", "seaweedfs"]);
    }
    // The defaults have the same cluster, but would give it new passwords.
    let site = Site::with(KUBERNETES, "secrets: cluster\n");
    site.put(KUBERNETES.input, " \r\n");
    site.removes(&["mariadb"]);

    let site = Site::new(KUBERNETES);
    site.put(KUBERNETES.input, "# redis: {}\n");
    site.removes(&["redis", "seaweedfs"]);

    let site = Site::new(HOSTS);
    site.put(HOSTS.input, "");
    site.refuses(&[], "the file has no settings");
}

#[test]
fn a_lost_namespace_or_tier_names_the_line_to_add() {
    for (settings, edited, line) in [
        ("namespace: data\nrouters: 1\n", "routers: 1\n", "namespace: data"),
        ("clusters: {}\nredis: {}\n", "redis: {}\n", "tier: main"),
    ] {
        let site = Site::with(KUBERNETES, settings);
        site.put(KUBERNETES.input, edited);
        site.refuses(&[], &format!("`{line}`"));
        site.put(KUBERNETES.input, format!("{edited}{line}\n"));
        site.generate();
    }
}

#[test]
fn a_new_user_can_edit_the_generated_settings() {
    let site = Site::empty(KUBERNETES);
    site.generate();
    site.edit("namespace: quorate", "namespace: data");
    site.edit("routers: 2", "routers: 2\nredis: {}\nseaweedfs: {}");
    site.generate();
    site.edit("  mariadb:", "  shop:");
    site.refuses(&[], "--remove-cluster mariadb`");
    site.refuses(
        &["--remove-cluster", "mariadb"],
        "If the site was never installed, set it to `shop`",
    );
    site.edit("seaweedfs: {", "seaweedfs: {database: shop");
    site.removes(&["mariadb"]);
}

#[test]
fn the_response_cache_follows_the_pools_without_the_flag() {
    let site = Site::with(KUBERNETES, &KUBERNETES.settings.replace("local", "redis"));
    assert!(site.read(KUBERNETES.lock).contains("triton-cache"));
    site.put(KUBERNETES.input, KUBERNETES.settings);
    site.generate();
    assert!(!site.read(KUBERNETES.lock).contains("triton-cache"));
}

#[test]
fn the_backup_worker_saves_the_lock_file_beside_the_input() {
    let site = Site::new(HOSTS);
    assert_eq!(
        site.read("hosts/c/etc/quorate/backup/hosts.lock"),
        site.read(HOSTS.lock)
    );
    assert!(
        site.read("hosts/c/etc/quorate/backup.yaml")
            .contains("- /etc/quorate/backup/hosts.lock\n")
    );
    let site = Site::new(KUBERNETES);
    assert!(site.read("kustomization.yaml").contains("- quorate.lock\n"));
    assert!(
        site.read("config/backup.yaml")
            .contains("- /etc/quorate-backup/quorate.lock\n")
    );
}

#[test]
fn an_existing_site_gets_no_new_backup_key_and_no_new_secrets() {
    let site = Site::new(HOSTS);
    fs::remove_file(site.path("secrets/backup.key")).unwrap();
    site.refuses(&[], "could not read the existing backups");
    let lock = site.read(HOSTS.lock);
    fs::remove_file(site.path(HOSTS.lock)).unwrap();
    site.refuses(&[], "could not read the existing backups");

    let checkout = Site::empty(HOSTS);
    checkout.put(HOSTS.input, HOSTS.settings);
    checkout.put(HOSTS.lock, lock);
    checkout.refuses(&[], "new credentials would not match");
}

#[test]
fn backups_that_are_added_to_a_site_get_a_key() {
    let site = Site::with(HOSTS, &HOSTS.settings.replace("backup:", "# backup:"));
    site.edit("# backup:", "backup:");
    site.generate();
    assert!(site.path("secrets/backup.key").exists());
}

#[test]
fn the_images_of_a_site_without_its_settings_are_not_guessed() {
    let site = Site::new(KUBERNETES);
    fs::remove_file(site.path(KUBERNETES.input)).unwrap();
    site.refuses(&["--images"], "would remove");
}
