//! `adopt --maxscale`: reads the configuration and prints its translation.

use std::path::Path;

use quorate_adopt::maxscale::{Translation, translate};
use quorate_output::{Console, Problem};

use super::{read_text, unreadable};

/// Like MaxScale, also reads the `.cnf` files below `FILE.d`.
pub(super) fn text(path: &Path) -> Result<String, Problem> {
    let mut text = read_text(path)?;
    append_directory(&mut text, &path.with_added_extension("d"))?;
    Ok(text)
}

pub(super) fn read(path: &Path) -> Result<Translation, Problem> {
    translate(&text(path)?).map_err(|error| Problem::usage(format!("`{}`: {error}", path.display()), error.remedy))
}

fn append_directory(text: &mut String, directory: &Path) -> Result<(), Problem> {
    if !directory.is_dir() {
        return Ok(());
    }
    let entries = directory.read_dir().and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let mut entries = entries.map_err(|error| unreadable(directory, error))?;
    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        let path = entry.path();
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            append_directory(text, &path)?;
        } else if path.extension().is_some_and(|extension| extension == "cnf") {
            text.push('\n');
            text.push_str(&read_text(&path)?);
        }
    }
    Ok(())
}

/// Prints YAML for the router's configuration, with everything else as comments.
pub(super) fn print(console: Console, translation: &Translation) {
    console.line("# Settings for the router's configuration; in hosts.yaml, indent them under `router:`");
    for (group, settings) in &translation.router {
        console.line(format!("{group}:"));
        for (key, value) in settings {
            console.line(format!("  {key}: {value}"));
        }
    }
    let servers: Vec<String> = translation
        .servers
        .iter()
        .map(|(name, address)| format!("[{name}] {address}"))
        .collect();
    for (title, items) in [
        ("Servers", &servers),
        ("Turn off before the cutover", &translation.automation),
        ("Built in or not needed", &translation.built_in),
        ("No direct equivalent", &translation.no_equivalent),
    ] {
        if !items.is_empty() {
            console.line(format!("# {title}"));
        }
        for item in items {
            console.line(format!("#   {item}"));
        }
    }
}
