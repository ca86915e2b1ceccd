//! Reads a directory's `hosts.yaml` and `hosts.lock`.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_output::{Exit, Problem};

use super::resolve::BACKUP_KEY;
use super::settings::{FILE, LOCK_FILE, Settings, invalid};
use super::validate::validate;
use crate::config::read_values;
use crate::site::lock::{Lock, RedisLock, Removal, SeaweedfsLock, read_output, unusable_output};

/// What the hosts' files are generated from, apart from the secrets.
pub(crate) struct Input {
    pub(crate) settings: Settings,
    /// The content of `hosts.yaml`, for backups.
    pub(crate) source: Vec<u8>,
    /// The lock of the site once these settings are installed.
    pub(crate) lock: Lock,
}

/// Reads and checks the input. It may remove only the clusters in `removed` from an existing site.
pub(crate) fn read(dir: &Path, removed: &[String]) -> anyhow::Result<Input> {
    let path = dir.join(FILE);
    let mut settings = read_settings(&path)?;
    let installed = check_removals(dir, &lock(&settings), removed, FILE, "undo that edit")?;
    settings.has_accounts = installed.has_accounts || !settings.accounts.is_empty();
    if let Some(redis) = &mut settings.redis {
        let locked = RedisLock::keyless_scripts(installed.redis.get(Settings::REDIS));
        redis.keyless_scripts.get_or_insert(locked);
    }
    let lock = lock(&settings);
    check_secrets(dir, &installed, &lock)?;
    Ok(Input {
        settings,
        source: fs::read(path).with_context(|| format!("reading {FILE}"))?,
        lock,
    })
}

/// Checks that a directory without `hosts.yaml` may begin a new site, and clears the lock of the site that it had.
pub(crate) fn begin(dir: &Path, removed: &[String]) -> anyhow::Result<()> {
    let (none, keep) = (
        Lock::default(),
        format!("restore {FILE} from version control or from a backup"),
    );
    if check_removals(dir, &none, removed, &format!("a missing {FILE}"), &keep)? != none {
        none.write(&dir.join(LOCK_FILE))?;
    }
    Ok(())
}

/// Returns the lock of the site as it was last generated.
fn check_removals(dir: &Path, next: &Lock, names: &[String], cause: &str, keep: &str) -> Result<Lock, Problem> {
    let installed = Lock::read(&dir.join(LOCK_FILE), || previous(&dir.join("hosts")))?;
    let command = "init";
    installed.check_removals(next, &Removal { command, dir, names }, cause, keep)?;
    Ok(installed)
}

/// Refuses to generate anew the secrets that an existing site depends on.
fn check_secrets(dir: &Path, installed: &Lock, next: &Lock) -> Result<(), Problem> {
    let (secrets, has_clusters) = (
        dir.join("secrets"),
        installed.tier.is_some() || !installed.mariadb.is_empty(),
    );
    let key = secrets.join(BACKUP_KEY);
    let (what, remedy) = if has_clusters && !secrets.exists() {
        (
            format!(
                "`{}` is missing; new credentials would not match the installed hosts",
                secrets.display()
            ),
            format!(
                "put the `secrets` directory back. If the tier was never installed, copy {FILE} into an empty directory"
            ),
        )
    } else if installed.has_backup_key && next.has_backup_key && !key.exists() {
        (
            format!(
                "`{}` is missing; a new key could not read the existing backups",
                key.display()
            ),
            "put your copy back. For a new, empty repository, create that file with `quorate backup keygen`".to_owned(),
        )
    } else {
        return Ok(());
    };
    Err(Problem::new(what, remedy).exiting(Exit::Refused))
}

fn read_settings(path: &Path) -> Result<Settings, Problem> {
    let parsed = read_values::<Settings>(path).map_err(|mut problem| {
        "correct the file; docs/install.md lists all settings".clone_into(&mut problem.remedy);
        problem
    })?;
    if let Some(mistake) = parsed.pasted_values().first() {
        return Err(invalid(mistake, ""));
    }
    if let Some(key) = parsed.ignored_keys().first() {
        return Err(invalid(format!("{key} has no value"), "set it, or remove the line"));
    }
    validate(&parsed.value)?;
    Ok(parsed.value)
}

fn lock(settings: &Settings) -> Lock {
    let store = SeaweedfsLock {
        default_policy: true,
        ..SeaweedfsLock::default()
    };
    let redis = settings.redis.as_ref().map(|it| RedisLock {
        guards_scripts: it.keyless_scripts == Some(quorate_router::KeylessScripts::Guard),
        ..RedisLock::default()
    });
    let seaweedfs = settings
        .seaweedfs
        .as_ref()
        .map(|_| (Settings::SEAWEEDFS.to_owned(), store));
    Lock {
        tier: settings.tier(),
        mariadb: settings.mariadb.iter().map(|_| settings.name.clone()).collect(),
        redis: redis.map(|it| (Settings::REDIS.to_owned(), it)).into_iter().collect(),
        seaweedfs: seaweedfs.into_iter().collect(),
        has_backup_key: settings.backup.is_some(),
        has_accounts: settings.has_accounts,
        ..Lock::default()
    }
}

/// The lock of a site that release 0.3.0 or older has generated into `output`.
fn previous(output: &Path) -> Result<Lock, Problem> {
    if !output.is_dir() {
        return Ok(Lock::default());
    }
    let unreadable = |error| unusable_output(output, "cannot be read").because(error);
    let hosts = fs::read_dir(output).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let mut hosts = Vec::from_iter(hosts.map_err(unreadable)?.iter().map(fs::DirEntry::path));
    hosts.sort();
    for host in &hosts {
        if let Some(documents) = read_output(&host.join("etc/quorate/supervisor.yaml"), "tokens_file")? {
            let mut lock = documents.first().map(Lock::of_supervisor).unwrap_or_default();
            lock.has_backup_key = documents.iter().any(|it| it.get("backup").is_some());
            lock.has_accounts = hosts.iter().any(|it| it.join("etc/quorate/accounts").exists());
            let router = |host: &PathBuf| {
                read_output(&host.join("etc/quorate/router.yaml"), "cluster")
                    .ok()??
                    .pop()
            };
            if let Some((redis, router)) = lock.redis.values_mut().next().zip(hosts.iter().find_map(router)) {
                redis.follow_router(&router["redis"]);
            }
            return Ok(lock);
        }
    }
    if hosts.iter().any(|host| host.join("etc/quorate").exists()) {
        return Err(unusable_output(output, "has no supervisor's configuration"));
    }
    Ok(Lock::default())
}
