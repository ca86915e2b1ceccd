//! Alternative spellings of commands and values.

use std::time::Duration;

use clap::{ArgMatches, CommandFactory as _};

use super::Cli;

fn parse(line: &str) -> Result<ArgMatches, clap::Error> {
    Cli::command().try_get_matches_from(["quorate"].into_iter().chain(line.split(' ')))
}

/// The timeout of a subcommand in seconds, or `None` if the command line is refused.
fn timeout_s(line: &str) -> Option<u64> {
    let matches = parse(line).ok()?;
    let own = matches.subcommand().unwrap().1.subcommand().unwrap().1;
    let timeout = ["timeout", "duration"]
        .iter()
        .find_map(|id| own.try_get_one::<Duration>(id).ok().flatten());
    Some(timeout.unwrap().as_secs())
}

#[test]
fn every_timeout_takes_a_duration_and_a_bare_number_keeps_its_unit() {
    for (command, bare) in [
        ("lab up", Some(7)),
        ("model rollback m", Some(7)),
        ("platform install dir", Some(420)),
        ("platform restart dir", Some(420)),
        ("job wait 1", None),
    ] {
        for (text, expected) in [
            ("7", bare),
            ("90s", Some(90)),
            ("5m", Some(300)),
            ("-5s", None),
            ("5x", None),
            ("", None),
        ] {
            assert_eq!(
                timeout_s(&format!("{command} --timeout={text}")),
                expected,
                "{command}: {text}"
            );
        }
    }
}

#[test]
fn timeouts_keep_their_defaults_and_limits() {
    for (line, expected) in [
        ("lab up", Some(120)),
        ("model rollback m", Some(900)),
        ("platform install dir", Some(1800)),
        ("platform install dir --timeout=1440", Some(86_400)),
        ("platform install dir --timeout=1441", None),
        ("platform install dir --timeout=25h", None),
        ("platform install dir --timeout=0", None),
    ] {
        assert_eq!(timeout_s(line), expected, "{line}");
    }
}

#[test]
fn fix_and_repair_name_the_same_command() {
    for (group, name) in [("redis", "fix"), ("storage", "repair")] {
        for verb in ["fix", "repair"] {
            let matches = parse(&format!("{group} {verb}")).unwrap();
            assert_eq!(matches.subcommand_matches(group).unwrap().subcommand_name(), Some(name));
        }
    }
}
