//! Checks the files that a configuration names. Messages never quote their content.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use quorate_api::rest::Tokens;
use quorate_mariadb::secrets::Password;

use super::read::FILE_MAX_BYTES;

/// Checks one kind of file. The error has the cause and the fix.
pub(super) type Check = fn(&Path) -> Result<(), String>;

pub(super) fn readable(path: &Path) -> Result<(), String> {
    read(path).map(drop)
}

pub(super) fn directory(path: &Path) -> Result<(), String> {
    path.read_dir().map(drop).map_err(|error| unreadable(path, &error))
}

/// Checks a password file for invisible characters that an editor may have added.
///
/// The roles do not strip a byte order mark when they read the file: running servers and other nodes may have it in
/// their password, and dropping it on one node would lock that node out during a rolling upgrade.
pub(crate) fn password(path: &Path) -> Result<(), String> {
    let text = utf8(path)?;
    let line = text.trim_end_matches(['\r', '\n']);
    let problem = if line.is_empty() {
        "is empty. Write the password into it"
    } else if line.starts_with('\u{feff}') {
        "begins with a byte order mark (BOM), which counts as part of the password. Save it as UTF-8 without BOM; if the password \
         is already in use, that changes it"
    } else if line.contains(char::is_control) {
        "has several lines or control characters. Keep only the password, on one line"
    } else if line.trim() != line {
        "has spaces around the password. Remove them; if the password is already in use, that changes it"
    } else {
        return Ok(());
    };
    Err(format!("`{}` {problem}", path.display()))
}

pub(super) fn mariadb_password(path: &Path) -> Result<(), String> {
    password(path)?;
    Password::from_file(path).map(drop).map_err(|error| error.to_string())
}

pub(super) fn tokens(path: &Path) -> Result<(), String> {
    json_text(path)?;
    Tokens::load(path).map(drop).map_err(|error| {
        format!(
            "{}. It is a JSON array of the records that `quorate token new` prints",
            quorate_api::chain(&error)
        )
    })
}

pub(super) fn credentials(path: &Path) -> Result<(), String> {
    let shown = path.display();
    serde_json::from_str::<BTreeMap<String, String>>(&json_text(path)?).map_err(|error| {
        format!(
            "`{shown}`, line {}: expected JSON of the form {{\"user\": \"password\"}}",
            error.line()
        )
    })?;
    if path.metadata().is_ok_and(|file| file.permissions().mode() & 0o007 != 0) {
        return Err(format!("`{shown}` is accessible to all users. Run `chmod o=` on it"));
    }
    Ok(())
}

fn json_text(path: &Path) -> Result<String, String> {
    let text = utf8(path)?;
    if text.starts_with('\u{feff}') {
        return Err(format!(
            "`{}` begins with a byte order mark (BOM). Save it as UTF-8 without BOM",
            path.display()
        ));
    }
    Ok(text)
}

fn utf8(path: &Path) -> Result<String, String> {
    String::from_utf8(read(path)?)
        .map_err(|_| format!("`{}` is not UTF-8. Save it as UTF-8 without BOM", path.display()))
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_MAX_BYTES).read_to_end(&mut bytes))
        .map_err(|error| unreadable(path, &error))?;
    Ok(bytes)
}

fn unreadable(path: &Path, error: &std::io::Error) -> String {
    format!(
        "cannot read `{}`: {error}. Create it, or correct the path or its permissions",
        path.display()
    )
}
