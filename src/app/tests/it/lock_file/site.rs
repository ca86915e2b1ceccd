//! A temporary directory with a settings file, and the command that generates it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::{run, text};

/// A command, its files, and settings with every engine.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    command: &'static str,
    pub(super) input: &'static str,
    pub(super) lock: &'static str,
    pub(super) settings: &'static str,
    pub(super) mariadb: &'static str,
}

pub(super) const HOSTS: Kind = Kind {
    command: "init",
    input: "hosts.yaml",
    lock: "hosts.lock",
    settings: "hosts: {a: 192.0.2.1, b: 192.0.2.2, c: 192.0.2.3}
supervisors: [a, b, c]
routers: [a]
mariadb: {hosts: [a, b, c]}
redis: {hosts: [a, b, c]}
seaweedfs: {hosts: [a, b, c]}
backup: {host: c, repository: /mnt/backup}
",
    mariadb: "main",
};

pub(super) const KUBERNETES: Kind = Kind {
    command: "manifests",
    input: "quorate.yaml",
    lock: "quorate.lock",
    settings: "clusters: {mariadb: {}}
redis: {}
seaweedfs: {}
backup: {claim: nfs}
platform: {pools: {default: {cache: local}}}
",
    mariadb: "mariadb",
};

pub(super) struct Site {
    pub(super) kind: Kind,
    dir: TempDir,
}

impl Site {
    pub(super) fn empty(kind: Kind) -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { kind, dir }
    }

    pub(super) fn with(kind: Kind, settings: &str) -> Self {
        let site = Self::empty(kind);
        site.put(kind.input, settings);
        site.generate();
        site
    }

    pub(super) fn new(kind: Kind) -> Self {
        Self::with(kind, kind.settings)
    }

    pub(super) fn path(&self, file: impl AsRef<Path>) -> PathBuf {
        self.dir.path().join(file)
    }

    pub(super) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap()
    }

    pub(super) fn put(&self, file: impl AsRef<Path>, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(&file).parent().unwrap()).unwrap();
        fs::write(self.path(file), content).unwrap();
    }

    pub(super) fn edit(&self, from: &str, to: &str) {
        let settings = self.read(self.kind.input);
        assert!(settings.contains(from), "{from}");
        self.put(self.kind.input, settings.replace(from, to));
    }

    pub(super) fn run(&self, flags: &[&str]) -> (i32, String, String) {
        run(&[&[self.kind.command, text(self.dir.path())], flags].concat())
    }

    pub(super) fn generate(&self) {
        let (code, _, error) = self.run(&[]);
        assert_eq!(code, 0, "{error}");
    }

    /// Asserts that the command fails with `words` and changes nothing. Returns its message.
    pub(super) fn refuses(&self, flags: &[&str], words: &str) -> String {
        let (before, (code, _, error)) = (self.files(), self.run(flags));
        assert!(
            matches!(code, 2 | 4) && error.contains(words),
            "{words}: {code} {error}"
        );
        assert!(self.files() == before, "{error}");
        error
    }

    /// Asserts that exactly `clusters` need the flag, and runs the command that the error prints.
    pub(super) fn removes(&self, clusters: &[&str]) {
        let error = self.refuses(&[], "would remove");
        let command = error.split_once("run `quorate ").unwrap().1.split('`').next().unwrap();
        let arguments = Vec::from_iter(command.split(' '));
        assert_eq!(
            Vec::from_iter(arguments.iter().copied().skip(3).step_by(2)),
            clusters,
            "{error}"
        );
        if let [_, _, flags @ .., _, last] = arguments.as_slice() {
            self.refuses(flags, &format!("`{last}` from this site"));
        }
        let (code, _, error) = run(&arguments);
        assert_eq!(code, 0, "{error}");
        self.generate();
    }

    /// Every file, by its path in the directory.
    pub(super) fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let (mut found, mut pending) = (BTreeMap::new(), vec![self.dir.path().to_owned()]);
        while let Some(path) = pending.pop() {
            if path.is_dir() {
                pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            } else {
                found.insert(
                    path.strip_prefix(&self.dir).unwrap().to_owned(),
                    fs::read(&path).unwrap(),
                );
            }
        }
        found
    }

    pub(super) fn is_input(&self, file: &Path) -> bool {
        [self.kind.input, self.kind.lock, "secrets"]
            .iter()
            .any(|it| file.starts_with(it))
    }

    pub(super) fn assert_has(&self, expected: &BTreeMap<PathBuf, Vec<u8>>) {
        let files = self.files();
        let differs = |file: &&PathBuf| files.get(*file) != expected.get(*file);
        assert_eq!(files.keys().chain(expected.keys()).find(differs), None);
    }
}
