//! Reads a folder's `quorate.yaml` and `quorate.lock`, fills in what is derived, and checks it.

use std::path::Path;

use quorate_output::Problem;

use super::layout::files::{ADMIN_TOKEN, PASSWORDS};
use super::layout::{platform, redis, seaweedfs};
use super::platform::Platform;
use super::{FILE, Redis, Seaweedfs, Values, implied, locked};
use crate::config::{check_password_file, read_values};
use crate::site::lock::Lock;

struct Loaded {
    values: Values,
    /// The lock of the site as it was last generated.
    installed: Lock,
    warnings: Vec<String>,
}

/// Reads the settings that the folder would be generated from. A new folder has the defaults.
pub fn values(dir: &Path) -> anyhow::Result<Values> {
    Ok(input(dir, &[])?.0)
}

/// Reads the settings for generating the folder, and the lock that they lead to. Only the clusters in `removed` may leave
/// an existing site.
pub(crate) fn input(dir: &Path, removed: &[String]) -> anyhow::Result<(Values, Lock)> {
    let Loaded { values, installed, .. } = read(dir)?;
    locked::check(dir, &values, &installed, removed)?;
    let lock = locked::lock(&values, &installed);
    Ok((values, lock))
}

/// Likely mistakes in the folder's `quorate.yaml` and password files.
pub fn warnings(dir: &Path) -> anyhow::Result<Vec<String>> {
    let Loaded {
        values, mut warnings, ..
    } = read(dir)?;
    warnings.extend(values.seaweedfs.iter().filter_map(Seaweedfs::image_warning));
    warnings.extend(values.redis.iter().filter_map(Redis::image_warning));
    warnings.extend(values.size_warnings());
    let pools = values.platform.iter().flat_map(|platform| &platform.pools);
    for (name, pool) in pools.filter(|(_, pool)| pool.is_outdated()) {
        warnings.push(format!(
            "Triton pool `{name}`: image {} may not start. Use 23.05 or later",
            pool.image
        ));
    }
    warnings.extend(values.backup.iter().flat_map(|backup| backup.warnings(&values)));
    let files = values
        .clusters
        .keys()
        .flat_map(|cluster| PASSWORDS.map(|account| format!("secrets/{cluster}/{account}")));
    let of_store = |store: &Seaweedfs| [seaweedfs::PASSWORD, seaweedfs::KEY].map(|file| store.secret_file(file));
    let files = files
        .chain(values.redis.iter().map(|it| it.secret_file(redis::PASSWORD)))
        .chain(values.seaweedfs.iter().flat_map(of_store))
        .chain(platform::originals(&values))
        .chain([format!("secrets/{ADMIN_TOKEN}")])
        .map(|name| dir.join(name))
        .filter(|path| path.exists());
    warnings.extend(files.filter_map(|path| check_password_file(&path).err()));
    Ok(warnings)
}

fn read(dir: &Path) -> anyhow::Result<Loaded> {
    let (mut values, warnings) = read_settings(&dir.join(FILE))?;
    let installed = locked::read(dir)?;
    locked::fill_node_local(&mut values, &installed);
    if let Some(platform) = &mut values.platform {
        locked::fill_platform(platform, &installed);
    }
    implied::resolve(&mut values)?;
    values.check()?;
    locked::fill_engines(&mut values, &installed);
    values.derive_sizes();
    Ok(Loaded {
        values,
        installed,
        warnings,
    })
}

fn read_settings(path: &Path) -> anyhow::Result<(Values, Vec<String>)> {
    if !path.exists() {
        return Ok((Values::default(), Vec::new()));
    }
    let parsed = read_values::<Values>(path)?;
    // Kubernetes accepts no name with such characters.
    if let Some(mistake) = parsed.pasted_values().first() {
        return Err(Problem::usage(format!("{FILE}: {mistake}"), "").into());
    }
    let bare_keys = parsed.ignored_keys();
    let (mut values, mut warnings) = (parsed.value, Vec::new());
    for key in bare_keys {
        match key.as_str() {
            "redis" => values.redis.push(Redis::default()),
            "seaweedfs" => values.seaweedfs.push(Seaweedfs::default()),
            "platform" => values.platform = Some(Platform::default()),
            "backup" => {
                let remedy = "set `claim` or `s3` below it, or remove the line";
                return Err(Problem::usage(format!("{FILE}: backup has no value"), remedy).into());
            }
            _ => {
                warnings.push(format!(
                    "{FILE}: {key} has no value and is ignored. Set it, or remove the line"
                ));
                continue;
            }
        }
        warnings.push(format!(
            "{FILE}: `{key}:` without a value installs it with the defaults. Write `{key}: {{}}` to confirm, or remove the line"
        ));
    }
    Ok((values, warnings))
}

/// Reads the folder's `quorate.yaml`, which must exist: a mistyped path must not select the default tier.
pub fn read_existing(dir: &Path) -> anyhow::Result<Values> {
    if !dir.join(FILE).exists() {
        let why = format!("there is no {FILE} in `{}`", dir.display());
        return Err(Problem::usage(why, "name the folder that `quorate manifests` has written").into());
    }
    Ok(read(dir)?.values)
}
