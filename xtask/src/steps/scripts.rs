//! Lints Python, shell and JavaScript files, and type-checks Python outside tests.
//!
//! The linters' settings and the list of exempt files are in `.config/lint`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Context as _;

use crate::context::Context;
use crate::outcome::Outcome;

const EXEMPT: &str = ".config/lint/exempt.txt";
/// The kernel reads no more of a shebang line.
const SHEBANG_BYTES_MAX: u64 = 256;

const RUFF: &str = "ruff check --config .config/lint/ruff.toml --no-cache --quiet --output-format concise";
const MYPY: &str = "mypy --config-file .config/lint/mypy.ini --cache-dir /dev/null --no-error-summary";
const SHELLCHECK: &str = "shellcheck --norc --external-sources --source-path SCRIPTDIR --format gcc";
const ESLINT: &str = "eslint --config .config/lint/eslint.config.mjs --max-warnings 0";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Language {
    Python,
    Shell,
    JavaScript,
}

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let scripts = scripts(context.root())?;
    let findings = lint(context.root(), &scripts)?;
    Ok(Outcome::from_findings(findings, format!("{} files", scripts.len())))
}

/// The scripts that are neither ignored by git nor exempt, as paths relative to `root`.
fn scripts(root: &Path) -> anyhow::Result<Vec<(String, Language)>> {
    let exempt = fs::read_to_string(root.join(EXEMPT)).with_context(|| format!("reading {EXEMPT}"))?;
    let exempt: BTreeSet<&str> = exempt.lines().collect();
    let listing = command(root, "git ls-files -z --cached --others --exclude-standard")
        .output()
        .context("starting git")?;
    let errors = String::from_utf8_lossy(&listing.stderr);
    anyhow::ensure!(listing.status.success(), "git ls-files failed: {errors}");
    let listing = String::from_utf8(listing.stdout).context("a file name is not UTF-8")?;
    let mut scripts = Vec::new();
    for path in listing.split_terminator('\0').filter(|path| !exempt.contains(path)) {
        let file = root.join(path);
        // Git still lists a deleted file until the deletion is staged.
        if file.is_file()
            && let Some(language) = language(&file).with_context(|| format!("reading {path}"))?
        {
            scripts.push((path.to_owned(), language));
        }
    }
    Ok(scripts)
}

fn language(file: &Path) -> io::Result<Option<Language>> {
    Ok(match file.extension().and_then(|extension| extension.to_str()) {
        Some("py" | "pyi") => Some(Language::Python),
        Some("sh" | "bash") => Some(Language::Shell),
        Some("js" | "mjs" | "cjs") => Some(Language::JavaScript),
        _ => {
            let mut line = Vec::new();
            BufReader::new(File::open(file)?.take(SHEBANG_BYTES_MAX)).read_until(b'\n', &mut line)?;
            interpreter(&String::from_utf8_lossy(&line))
        }
    })
}

fn interpreter(first_line: &str) -> Option<Language> {
    let words = first_line.strip_prefix("#!")?.split_whitespace();
    let mut programs = words.filter_map(|word| word.rsplit('/').next());
    programs.find_map(|program| match program {
        "sh" | "bash" | "dash" | "ksh" => Some(Language::Shell),
        "node" | "nodejs" => Some(Language::JavaScript),
        _ => program.starts_with("python").then_some(Language::Python),
    })
}

fn is_test(path: &str) -> bool {
    let (directories, name) = path.rsplit_once('/').unwrap_or(("", path));
    let mut directories = directories.split('/');
    directories.any(|directory| matches!(directory, "test" | "tests" | "chaos-tests"))
        || name.starts_with("test_")
        || name.ends_with("_test.py")
        || name == "conftest.py"
}

fn lint(root: &Path, scripts: &[(String, Language)]) -> anyhow::Result<Vec<String>> {
    let files = |wanted: Language| -> Vec<&str> {
        let matching = scripts.iter().filter(|(_, language)| *language == wanted);
        matching.map(|(path, _)| path.as_str()).collect()
    };
    let python = files(Language::Python);
    let mut findings = check(root, RUFF, &python)?;
    findings.extend(check(root, SHELLCHECK, &files(Language::Shell))?);
    findings.extend(check(root, ESLINT, &files(Language::JavaScript))?);
    let typed: Vec<&str> = python.into_iter().filter(|path| !is_test(path)).collect();
    if typed.is_empty() {
        check(root, MYPY, &[])?;
    }
    // One run per file: mypy rejects two scripts with the same module name.
    for path in typed {
        findings.extend(check(root, MYPY, &[path])?);
    }
    Ok(findings)
}

/// Returns the linter's report if it fails. Without files, only checks that the linter is installed.
fn check(root: &Path, linter: &str, files: &[&str]) -> anyhow::Result<Vec<String>> {
    let name = linter.split_once(' ').map_or(linter, |(name, _)| name);
    let output = if files.is_empty() {
        command(root, name).arg("--version").output()
    } else {
        command(root, linter).arg("--").args(files).output()
    };
    let output = output.with_context(|| format!("cannot start {name}; `scripts/setup.sh --dev` installs it"))?;
    if output.status.success() {
        return Ok(Vec::new());
    }
    let report = [output.stdout, output.stderr].concat();
    let report = String::from_utf8_lossy(&report);
    let lines = report.lines().filter(|line| !line.trim().is_empty());
    let mut findings: Vec<String> = lines.map(|line| format!("{name}: {line}")).collect();
    if findings.is_empty() {
        findings.push(format!("{name}: {}", output.status));
    }
    Ok(findings)
}

fn command(root: &Path, line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words).current_dir(root).stdin(Stdio::null());
    // Set inside a git hook, where they would override `root`.
    for name in ["GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE"] {
        command.env_remove(name);
    }
    command.env("NO_COLOR", "1");
    command
}

#[cfg(test)]
mod unit {
    use super::*;

    const BAD_PYTHON: &str = "import os\n";
    const BAD_SHELL: &str = "#!/usr/bin/env bash\nrm $1\n";
    const BAD_JAVASCRIPT: &str = "missing();\n";
    const UNANNOTATED: &str = "def double(x):\n    return 2 * x\n";

    /// Lints a repository with the project's settings and these files; those under `tracked/` are staged.
    fn findings(files: &[(&str, &str)]) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        fs::create_dir_all(root.join(".config/lint")).unwrap();
        // Tests run in their package's directory.
        for entry in fs::read_dir("../.config/lint").unwrap().map(Result::unwrap) {
            fs::copy(entry.path(), root.join(".config/lint").join(entry.file_name())).unwrap();
        }
        assert!(command(root, "git init --quiet").status().unwrap().success());
        for (path, text) in files {
            fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
            fs::write(root.join(path), text).unwrap();
            if path.starts_with("tracked/") {
                assert!(command(root, "git add").arg(path).status().unwrap().success());
            }
        }
        lint(root, &scripts(root).unwrap()).unwrap()
    }

    #[test]
    fn a_bad_new_file_of_each_language_is_reported() {
        let findings = findings(&[
            ("tests/bad.py", BAD_PYTHON),
            ("tracked/bad.sh", BAD_SHELL),
            (".hidden/shell script", BAD_SHELL),
            ("tests/bad.js", BAD_JAVASCRIPT),
            ("tests/node-script", "#!/usr/bin/env node\nmissing();\n"),
            ("untyped.py", UNANNOTATED),
        ]);
        for (tool, text) in [
            ("ruff", "tests/bad.py:1:8"),
            ("shellcheck", "tracked/bad.sh:2:"),
            ("shellcheck", ".hidden/shell script:2:"),
            ("eslint", "tests/bad.js"),
            ("mypy", "untyped.py:1: error: Function is missing a type annotation"),
        ] {
            let reported = findings.iter().any(|it| it.starts_with(tool) && it.contains(text));
            assert!(reported, "{tool} did not report `{text}`: {findings:#?}");
        }
        let undefined = findings.iter().filter(|it| it.contains("no-undef"));
        assert_eq!(undefined.count(), 2, "{findings:#?}");
    }

    #[test]
    fn clean_exempt_and_ignored_files_and_unannotated_tests_pass() {
        let findings = findings(&[
            (EXEMPT, "old.py\nold.sh\nold.js\n"),
            ("old.py", &format!("{BAD_PYTHON}{UNANNOTATED}")),
            ("old.sh", BAD_SHELL),
            ("old.js", BAD_JAVASCRIPT),
            (".gitignore", "/build/\n"),
            ("build/ignored.sh", BAD_SHELL),
            ("tests/untyped.py", UNANNOTATED),
            ("test_untyped.py", UNANNOTATED),
            (
                "new.py",
                "import old\n\n\ndef show(x: int) -> None:\n    print(old.double(x))\n",
            ),
            ("new.sh", "#!/bin/sh\necho \"$1\"\n"),
            ("new.js", "console.log(process.argv);\n"),
            ("src/supervisor/src/rest/page/new.js", "document.title = \"new\";\n"),
        ]);
        assert!(findings.is_empty(), "{findings:#?}");
    }

    #[test]
    fn a_missing_linter_fails_even_without_files() {
        let error = check(Path::new("."), "quorate-missing-linter --strict", &[]).unwrap_err();
        assert!(error.to_string().contains("scripts/setup.sh --dev"), "{error}");
    }
}
