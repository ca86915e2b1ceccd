//! The backup key, in a local file and in the Secret that `backup.key_secret` names.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_backup::repository::{Key, generate_key};
use quorate_output::{Console, Exit, Problem};

use super::step::Step;
use crate::install::connect::kubernetes;
use crate::site::quorate_yaml::Values;

const DEFAULT_FILE: &str = "backup.key";
const SECRET_ENTRY: &str = "key";

fn secret_name(values: &Values) -> Option<&str> {
    values.backup.as_ref()?.key_secret.as_deref()
}

pub(super) fn from_file(path: &Path) -> Result<Key, Problem> {
    Key::read(path).map_err(|error| Problem::usage(error.to_string(), ""))
}

/// `None` if the Secret is not configured or does not exist.
pub(super) async fn from_cluster(values: &Values) -> anyhow::Result<Option<Key>> {
    let Some(name) = secret_name(values) else {
        return Ok(None);
    };
    let files = kubernetes(&values.namespace).await?.secret(name).await?.files;
    if files.is_empty() {
        return Ok(None);
    }
    let text = files
        .get(SECRET_ENTRY)
        .map(|it| String::from_utf8_lossy(it))
        .unwrap_or_default();
    Ok(Some(Key::parse(
        &format!("in the entry `{SECRET_ENTRY}` of the Secret {name}"),
        &text,
    )?))
}

fn is_inside(file: &Path, dir: &Path) -> anyhow::Result<bool> {
    let parent = std::path::absolute(file)?.with_file_name("").canonicalize();
    let parent = parent.with_context(|| format!("opening the directory of `{}`", file.display()))?;
    Ok(parent.starts_with(dir.canonicalize()?))
}

/// A key Secret that the install must create.
pub(super) struct NewKey {
    namespace: String,
    secret: String,
    file: PathBuf,
}

impl NewKey {
    /// An existing Secret is never replaced: the backups depend on it.
    pub(super) async fn plan(values: &Values, dir: &Path, given: Option<&Path>) -> anyhow::Result<Option<Self>> {
        let Some(secret) = secret_name(values) else {
            let unused = Problem::usage("--backup-key needs backup.key_secret", "set it in quorate.yaml");
            return if given.is_some() { Err(unused.into()) } else { Ok(None) };
        };
        if let Some(installed) = from_cluster(values).await? {
            if given
                .map(from_file)
                .transpose()?
                .is_some_and(|it| it.public() != installed.public())
            {
                let problem = format!("--backup-key differs from the key in the Secret {secret}");
                return Err(Problem::new(problem, "omit the option to keep that key")
                    .exiting(Exit::Refused)
                    .into());
            }
            return Ok(None);
        }
        let file = given.unwrap_or_else(|| Path::new(DEFAULT_FILE));
        if file.exists() {
            from_file(file)?;
        } else if is_inside(file, dir)? {
            let problem = "a new backup key would be saved among the manifests, which go into Git or a Helm chart";
            return Err(Problem::usage(problem, "name a file elsewhere with --backup-key").into());
        }
        Ok(Some(Self {
            namespace: values.namespace.clone(),
            secret: secret.to_owned(),
            file: std::path::absolute(file)?,
        }))
    }

    pub(super) fn step(&self) -> Step {
        let origin = if self.file.exists() {
            "from"
        } else {
            "with a new key, saved as"
        };
        Step {
            detail: format!("{origin} {}", self.file.display()),
            ..Step::new("create", format!("{}/secret/{}", self.namespace, self.secret))
        }
    }

    /// Writes the file first, so that the cluster never holds the only copy.
    pub(super) async fn create(self, console: Console) -> anyhow::Result<()> {
        let shown = self.file.display();
        if !self.file.exists() {
            quorate_fs::replace(&self.file, generate_key().as_bytes(), quorate_fs::Options::PRIVATE)
                .with_context(|| format!("writing `{shown}`"))?;
        }
        console.remark(format_args!("the backup key is {shown}. Keep it outside the cluster and out of Git: no backup can be restored without it"));
        let key = fs::read(&self.file).with_context(|| format!("reading `{shown}`"))?;
        let cluster = kubernetes(&self.namespace).await?;
        let secret = cluster.secret(&self.secret).await?;
        anyhow::ensure!(
            secret.files.is_empty(),
            "the Secret {} was created meanwhile; repeat the command",
            self.secret
        );
        Ok(cluster
            .write_secret(secret, BTreeMap::from([(SECRET_ENTRY.to_owned(), key)]))
            .await?)
    }
}
