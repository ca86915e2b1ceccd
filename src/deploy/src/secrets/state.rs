//! One secret's value, generation and unfinished rotation, in the file `NAME.state` beside it.
//!
//! The file `NAME` has the value that clients should use. The state repeats it, so that a change by hand is noticed, and
//! the value that the servers know is not lost with it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Context as _;
use quorate_api::rotation::RotationStage;
use quorate_output::{Exit, Problem};
use serde::{Deserialize, Serialize};

use crate::credentials::{self, random_secret, replace_private, sha256_hex};

/// What is appended to a secret's path.
pub(crate) const SUFFIX: &str = ".state";

/// It has no `Debug`, because it holds secrets.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct State {
    /// The content of the secret's file.
    value: String,
    generation: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rotation: Option<Unfinished>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Unfinished {
    stage: RotationStage,
    /// The new value while preparing, and the old one afterwards.
    other: String,
}

/// One value of a secret.
#[derive(Clone, Copy)]
pub(crate) struct Version<'a> {
    pub(crate) generation: u32,
    text: &'a str,
}

impl<'a> Version<'a> {
    pub(crate) fn value(self) -> &'a str {
        self.text.trim()
    }

    /// The value as MariaDB's agent and the routers read it, with any spaces at its ends.
    pub(crate) fn line(self) -> &'a str {
        self.text.trim_end_matches(['\r', '\n'])
    }

    /// A declared account's password for one engine. It reveals nothing about those for the others, and is safe in a URL.
    pub(crate) fn derive(self, engine: &str) -> String {
        sha256_hex(&format!("{engine}:{}", self.value()))[..40].to_owned()
    }
}

impl State {
    /// Reads a secret in `dir`, and generates it if it is new. Refuses one that was changed or deleted by hand.
    pub(crate) fn open(dir: &Path, name: &str) -> anyhow::Result<Self> {
        let path = dir.join(name);
        let Some(state) = Self::read(dir, name)? else {
            return Self::create(dir, name);
        };
        let found = read(&path)?;
        if found.as_deref().is_some_and(|it| it.trim() == state.value.trim()) {
            return Ok(state);
        }
        if state.edit(found.as_deref()).is_some() || found.is_none() {
            return Err(edited(name, found.is_some(), state.rotation.is_some()).into());
        }
        // The rotation was interrupted between its two files, or the operator has supplied the new value.
        replace_private(&path, state.value.as_bytes())?;
        Ok(state)
    }

    fn create(dir: &Path, name: &str) -> anyhow::Result<Self> {
        let path = dir.join(name);
        credentials::create_private_dir(path.parent().unwrap_or(dir))?;
        credentials::ensure(&path)?;
        let state = Self {
            value: read(&path)?.unwrap_or_default(),
            generation: 1,
            rotation: None,
        };
        replace_private(&state_path(dir, name), &serde_json::to_vec(&state)?)?;
        Ok(state)
    }

    /// The recorded state, whatever the secret's own file contains.
    pub(crate) fn read(dir: &Path, name: &str) -> anyhow::Result<Option<Self>> {
        let path = state_path(dir, name);
        let damaged = || {
            let remedy = "restore it from a backup. If this secret was never rotated, delete the file";
            Problem::usage(format!("`{}` is damaged", path.display()), remedy)
        };
        // The parser's message could quote the secret.
        let parse = |text: String| serde_json::from_str(&text).ok().filter(|it: &Self| it.generation > 0);
        Ok(read(&path)?.map(|text| parse(text).ok_or_else(damaged)).transpose()?)
    }

    /// The content of the secret's file, if that is neither of its values.
    fn edit<'a>(&self, found: Option<&'a str>) -> Option<&'a str> {
        let other = self.rotation.as_ref().map(|it| it.other.trim());
        found
            .map(str::trim)
            .filter(|it| *it != self.value.trim() && Some(*it) != other)
    }

    /// Starts a rotation. A value that the operator has written into the secret's file becomes the new one.
    pub(crate) fn prepare(mut self, dir: &Path, name: &str) -> anyhow::Result<Self> {
        let found = read(&dir.join(name))?;
        let chosen = self.edit(found.as_deref()).filter(|it| !it.is_empty());
        let is_usable = |it: &str| {
            (16..=128).contains(&it.len()) && it.bytes().all(|it| it.is_ascii_graphic() && !br#"'"\"#.contains(&it))
        };
        if chosen.is_some_and(|it| !is_usable(it)) {
            let remedy = "use 16 to 128 ASCII characters, without spaces, quotes and backslashes. Or delete the file, to get a random one";
            return Err(Problem::usage(format!("the new value in `secrets/{name}` cannot be used"), remedy).into());
        }
        self.rotation = Some(Unfinished {
            stage: RotationStage::Preparing,
            other: chosen.map_or_else(random_secret, str::to_owned),
        });
        Ok(self)
    }

    /// The state after the present stage has been installed everywhere.
    pub(crate) fn advance(mut self) -> Self {
        match &mut self.rotation {
            Some(it) if it.stage == RotationStage::Preparing => {
                std::mem::swap(&mut self.value, &mut it.other);
                (it.stage, self.generation) = (RotationStage::Switching, self.generation + 1);
            }
            Some(it) if it.stage == RotationStage::Switching => it.stage = RotationStage::Revoking,
            _ => self.rotation = None,
        }
        self
    }

    /// Writes and syncs both files: servers must never get a value that a power cut could make this machine forget.
    pub(crate) fn write(&self, dir: &Path, name: &str) -> anyhow::Result<()> {
        for (path, content) in [
            (state_path(dir, name), serde_json::to_vec(self)?),
            (dir.join(name), self.value.clone().into()),
        ] {
            quorate_fs::replace(&path, &content, quorate_fs::Options::PRIVATE)
                .with_context(|| format!("writing `{}`", path.display()))?;
        }
        Ok(())
    }

    pub(crate) fn stage(&self) -> Option<RotationStage> {
        self.rotation.as_ref().map(|it| it.stage)
    }

    /// The value that clients send.
    pub(crate) fn current(&self) -> Version<'_> {
        Version {
            generation: self.generation,
            text: &self.value,
        }
    }

    /// The values that servers accept, oldest first.
    pub(crate) fn accepted(&self) -> Vec<Version<'_>> {
        match self.stage().zip(self.other()) {
            Some((RotationStage::Preparing, new)) => vec![self.current(), new],
            Some((RotationStage::Switching, old)) => vec![old, self.current()],
            _ => vec![self.current()],
        }
    }

    /// The value of an unfinished rotation that clients do not send.
    pub(crate) fn other(&self) -> Option<Version<'_>> {
        self.rotation.as_ref().map(|it| Version {
            generation: match it.stage {
                RotationStage::Preparing => self.generation + 1,
                RotationStage::Switching | RotationStage::Revoking => self.generation - 1,
            },
            text: &it.other,
        })
    }

    /// Whether it has ever had a second value.
    pub(crate) const fn is_rotated(&self) -> bool {
        self.generation > 1 || self.rotation.is_some()
    }

    /// The oldest generation that servers accept.
    pub(crate) fn oldest(&self) -> u32 {
        self.accepted().first().map_or(self.generation, |it| it.generation)
    }
}

fn state_path(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{name}{SUFFIX}"))
}

fn read(path: &Path) -> anyhow::Result<Option<String>> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).with_context(|| format!("reading `{}`", path.display())),
    }
}

fn edited(name: &str, exists: bool, is_rotating: bool) -> Problem {
    let how = if exists { "changed" } else { "deleted" };
    let remedy = if is_rotating {
        format!(
            "run `quorate secrets rotate DIR {name}`, which restores the file and continues the unfinished rotation"
        )
    } else {
        format!(
            "run `quorate secrets rotate DIR {name}`, which replaces it without an outage. If the site was never installed, \
             delete `secrets/{name}{SUFFIX}` instead"
        )
    };
    let what = format!("`secrets/{name}` was {how} by hand, and the servers would not learn of that safely");
    Problem::new(what, remedy).exiting(Exit::Refused)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(state: &State) -> (Vec<&str>, &str) {
        (
            state.accepted().iter().map(|it| it.value()).collect(),
            state.current().value(),
        )
    }

    #[test]
    fn clients_of_each_stage_are_accepted_by_servers_of_the_stages_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let mut stages = vec![State::open(dir.path(), "a/b").unwrap()];
        stages.push(stages[0].clone().prepare(dir.path(), "a/b").unwrap());
        while stages.last().unwrap().stage().is_some() {
            stages.push(stages.last().unwrap().clone().advance());
        }
        for pair in stages.windows(2) {
            let (earlier, later) = (values(&pair[0]), values(&pair[1]));
            assert!(earlier.0.contains(&later.1) && later.0.contains(&earlier.1));
        }
        assert_eq!(stages.len(), 5);
        assert!(!values(&stages[3]).0.contains(&values(&stages[0]).1));
        assert_eq!(Vec::from_iter(stages.iter().map(State::oldest)), [1, 1, 1, 2, 2]);
    }

    #[test]
    fn a_change_by_hand_is_refused_and_then_becomes_the_new_value() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, path) = (dir.path(), dir.path().join("redis"));
        let first = State::open(dir, "redis").unwrap();
        let is_refused = || {
            let error = State::open(dir, "redis").err().unwrap();
            error
                .downcast_ref::<Problem>()
                .unwrap()
                .remedy
                .contains("quorate secrets rotate DIR redis")
        };
        fs::remove_file(&path).unwrap();
        assert!(is_refused());
        fs::write(&path, "short").unwrap();
        assert!(is_refused() && first.clone().prepare(dir, "redis").is_err());
        fs::write(&path, "a-password-of-my-own\n").unwrap();
        let next = first.clone().prepare(dir, "redis").unwrap();
        assert_eq!(values(&next).0, [first.current().value(), "a-password-of-my-own"]);
    }

    #[test]
    fn an_interruption_between_the_two_files_is_completed() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let first = State::open(dir, "s3").unwrap();
        let switched = first.clone().prepare(dir, "s3").unwrap().advance();
        switched.write(dir, "s3").unwrap();
        fs::write(dir.join("s3"), first.current().value()).unwrap();
        assert!(State::open(dir, "s3").unwrap() == switched);
        assert_eq!(fs::read_to_string(dir.join("s3")).unwrap(), switched.current().value());
    }
}
