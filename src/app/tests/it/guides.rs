//! The commands in the README and the guides work as printed, on a real lab.
//!
//! A block that cannot run there has `<!-- not run: REASON -->` on the line before it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::lab::{Lab, is_healthy};
use crate::{run, text};

/// The most blocks that may be marked `not run`.
const NOT_RUN_MAX: usize = 2;
/// Read-only commands, which exit with 5 while a node is still joining.
const READ_ONLY_COMMANDS: [&str; 2] = ["quorate status", "quorate doctor"];
/// Inline code that begins like a command and is none.
const NO_COMMANDS: [&str; 1] = ["quorate router"];

/// A fenced block of a guide.
struct Block {
    /// File and line, for failure messages.
    place: String,
    language: String,
    code: String,
    /// Why it is not run, if so.
    not_run: Option<String>,
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// README and the guides, with their names.
fn guides() -> Vec<(String, String)> {
    let mut files = vec![root().join("README.md")];
    for folder in ["docs", "docs/runbooks"] {
        let found = fs::read_dir(root().join(folder))
            .unwrap()
            .map(|entry| entry.unwrap().path());
        files.extend(found.filter(|path| path.extension().is_some_and(|extension| extension == "md")));
    }
    files.sort();
    let read = |path: PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        (name, fs::read_to_string(path).unwrap())
    };
    files.into_iter().map(read).collect()
}

fn blocks(name: &str, guide: &str) -> Vec<Block> {
    let (mut blocks, mut before) = (Vec::new(), "");
    let mut lines = guide.lines().enumerate();
    while let Some((at, line)) = lines.next() {
        if let Some(language) = line.trim_start().strip_prefix("```") {
            let inside = lines.by_ref().map(|(_, line)| line);
            let code: Vec<&str> = inside
                .take_while(|line| !line.trim_start().starts_with("```"))
                .collect();
            let reason = before
                .trim()
                .strip_prefix("<!-- not run: ")
                .and_then(|rest| rest.strip_suffix(" -->"));
            blocks.push(Block {
                place: format!("{name}:{}", at + 1),
                language: language.to_owned(),
                code: code.join("\n"),
                not_run: reason.map(str::to_owned),
            });
        }
        before = line;
    }
    blocks
}

/// What follows the prompts `> ` of a session with a router; two may stand side by side.
fn typed(session: &str) -> Vec<String> {
    let prompts = session.lines().filter(|line| line.starts_with("> "));
    let statements = prompts.flat_map(|line| line.split("  > "));
    statements
        .map(|it| it.trim_start_matches("> ").trim().to_owned())
        .collect()
}

/// Runs a block as a user would paste it, and reports which commands failed.
fn paste(code: &str, folder: &Path, lab: &Path) -> String {
    let program = crate::program();
    let path = format!("{}:{}", text(program.parent().unwrap()), std::env::var("PATH").unwrap());
    let script = format!("trap 'echo \"$?: $BASH_COMMAND\" >&3' ERR\n{code}\n");
    let failures = folder.join("failures");
    let output = Command::new("bash")
        .args([
            "-o",
            "pipefail",
            "-c",
            &format!("exec 3>'{}'\n{script}", text(&failures)),
        ])
        .current_dir(folder)
        .envs([("PATH", path.as_str()), ("QUORATE_LAB", text(lab)), ("PAGER", "cat")])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let failed = fs::read_to_string(&failures).unwrap();
    let failed = failed.lines().filter(|line| {
        let (code, command) = line.split_once(": ").unwrap_or_default();
        !(code == "5" && READ_ONLY_COMMANDS.iter().any(|prefix| command.starts_with(prefix)))
    });
    let failed: Vec<&str> = failed.collect();
    if failed.is_empty() {
        return String::new();
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    format!("{}\n{stderr}", failed.join("\n"))
}

#[test]
fn every_command_of_the_guides_works_as_printed() {
    let lab = Lab::new();
    let (code, _, err) = lab.lab(&["up", "--detach", "--timeout", "180"]);
    assert_eq!(code, 0, "{err}");
    let tier = lab.wait("a healthy tier", is_healthy);
    let inventory = lab.inventory();
    let nodes = inventory["mariadb"].as_array().unwrap();
    let primary = nodes.iter().find(|node| node["id"] == tier["primary"]).unwrap();
    let (host, port) = inventory["routers"][0]["rw"].as_str().unwrap().split_once(':').unwrap();
    let password = inventory["accounts"]["app"]["password"].as_str().unwrap();
    let sql = |statements: &str| {
        let statements = format!("CREATE DATABASE IF NOT EXISTS app; USE app;\n{statements}");
        let client = format!("MYSQL_PWD={password} mariadb -h {host} -P {port} -u app <<'END'\n{statements}\nEND");
        paste(&client, lab.path().parent().unwrap(), &lab.path())
    };
    let tables = "CREATE TABLE fo (id INT PRIMARY KEY, n INT); CREATE TABLE orders (id INT PRIMARY KEY)";
    assert_eq!(sql(tables), "");

    let (mut failures, mut not_run) = (Vec::new(), 0);
    for block in guides().iter().flat_map(|(name, guide)| blocks(name, guide)) {
        if let Some(reason) = &block.not_run {
            assert!(!reason.is_empty(), "{}: `not run` needs a reason", block.place);
            not_run += 1;
            continue;
        }
        // README's session starts and ends a lab of its own; runbooks are read on the primary's host, beside its data.
        let own = tempfile::tempdir().unwrap();
        let folder = if block.place.starts_with("README") {
            own.path()
        } else {
            Path::new(primary["datadir"].as_str().unwrap())
        };
        let failed = match block.language.as_str() {
            "sh" => paste(&block.code, folder, &lab.path()),
            "sql" => sql(&block.code),
            "text" => typed(&block.code)
                .iter()
                .map(|statement| sql(&format!("{statement}\n;")))
                .collect(),
            "yaml" | "ini" => continue,
            "" | "python" | "js" | "json" if !block.code.contains("quorate ") => continue,
            other => format!("`{other}` is no language that this test knows"),
        };
        if !failed.is_empty() {
            failures.push(format!("{}: {failed}", block.place));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    assert!(not_run <= NOT_RUN_MAX, "{not_run} blocks are not run");
}

/// Commands in inline code may name only subcommands and options that this version has.
#[test]
fn every_command_in_a_sentence_exists() {
    let mut wrong = Vec::new();
    for (name, guide) in guides() {
        // Every other piece between backticks is code; blocks have three, which changes nothing.
        let code = guide.split('`').skip(1).step_by(2);
        let inline = code.filter(|code| !code.contains('\n'));
        // These blocks name hosts that no lab has. What follows ` -- ` is another program's.
        let blocks = blocks(&name, &guide);
        let shown = blocks
            .iter()
            .filter(|block| block.language == "text")
            .flat_map(|block| block.code.lines());
        let shown = shown.filter_map(|line| line.split(" -- ").next()?.split(" #").next());
        for command in inline.chain(shown).filter(|code| code.starts_with("quorate ")) {
            if NO_COMMANDS.iter().any(|other| command.starts_with(other)) {
                continue;
            }
            let mut words: Vec<&str> = command.split_whitespace().skip(1).collect();
            words.push("--help");
            let (code, _, err) = run(&words);
            if code != 0 {
                wrong.push(format!("{name}: `{command}`: {err}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
