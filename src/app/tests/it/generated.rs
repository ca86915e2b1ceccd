//! The committed reference pages match those generated from the code.

use std::fs;
use std::path::Path;

use crate::{run, text};

#[test]
fn reference_pages_are_fresh() {
    let fresh = tempfile::tempdir().unwrap();
    let (code, _, err) = run(&["gen", text(fresh.path())]);
    assert_eq!(code, 0, "{err}");
    let committed = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference");
    let mut count = 0;
    for entry in fs::read_dir(fresh.path()).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap();
        let old = fs::read(committed.join(name)).unwrap_or_default();
        assert!(
            old == fs::read(&path).unwrap(),
            "docs/reference/{} is stale: run `make fix`",
            name.display()
        );
        count += 1;
    }
    assert_eq!(count, 10);
}

#[test]
fn the_global_options_are_listed_once() {
    let fresh = tempfile::tempdir().unwrap();
    assert_eq!(run(&["gen", text(fresh.path())]).0, 0);
    let reference = fs::read_to_string(fresh.path().join("cli.md")).unwrap();
    assert_eq!(reference.matches("Global options:").count(), 1);
    assert_eq!(reference.matches("--color <WHEN>").count(), 1);
}
