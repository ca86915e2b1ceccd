//! Classifies the statements that one server logged alone. Only those on an allow-list are known to leave its data
//! unchanged.

use crate::parse::event::Statement;

/// Whether a statement is known to leave the data unchanged. Any other statement counts as divergence.
pub(super) fn harmless(statement: &Statement) -> bool {
    let mut words = words(&statement.text);
    let first = words.next().unwrap_or_default();
    match first.as_str() {
        // These update statistics or rebuild a table with the same rows.
        "ANALYZE" | "OPTIMIZE" | "CHECK" | "FLUSH" => true,
        // REPAIR may drop rows of a damaged table, which is harmless only for a temporary one.
        // `session_bound` means that the statement used session state, usually a temporary table.
        "REPAIR" => statement.session_bound,
        // The server itself logs a TRUNCATE at the first use of a MEMORY table after a restart. A client's TRUNCATE is
        // not harmless.
        "TRUNCATE" => statement.generated,
        "CREATE" | "DROP" => {
            let second = words.next().unwrap_or_default();
            second == "TEMPORARY" || (second == "OR" && words.nth(1).as_deref() == Some("TEMPORARY"))
        }
        _ => false,
    }
}

/// The first four words in upper case, after any leading comments. An executable comment (`/*! … */`) is not skipped.
fn words(text: &str) -> impl Iterator<Item = String> + '_ {
    let mut rest = text.trim_start();
    loop {
        let comment_end = if rest.starts_with("/*") && !rest.starts_with("/*!") && !rest.starts_with("/*M!") {
            rest.find("*/").map(|at| at + 2)
        } else if rest.starts_with('#') || rest.starts_with("-- ") {
            rest.find('\n').map(|at| at + 1)
        } else {
            None
        };
        match comment_end.and_then(|at| rest.get(at..)) {
            Some(after) => rest = after.trim_start(),
            None => break,
        }
    }
    rest.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')
        .filter(|word| !word.is_empty())
        .take(4)
        .map(str::to_ascii_uppercase)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(text: &str, session_bound: bool, generated: bool) -> bool {
        harmless(&Statement {
            text: text.to_owned(),
            schema: String::new(),
            session_bound,
            generated,
        })
    }

    #[test]
    fn harmless_local_statements_are_recognized() {
        for text in [
            "analyze table r",
            "/* report 7 */ ANALYZE /* x */ TABLE r PERSISTENT FOR ALL",
            "-- nightly\nOPTIMIZE TABLE r",
            "flush tables",
            "DROP TEMPORARY TABLE IF EXISTS `a`",
            "create or replace\n  temporary table a (i int)",
        ] {
            assert!(judged(text, false, false), "{text}");
        }
        assert!(judged("TRUNCATE TABLE `app`.`m`", false, true));
        assert!(judged("repair table r", true, false));
    }

    #[test]
    fn every_other_statement_counts_as_divergence() {
        for text in [
            "TRUNCATE TABLE `app`.`t`",
            "repair table t",
            "alter table app.f drop column c",
            "CREATE OR REPLACE VIEW v AS SELECT 1",
            "CREATE TABLE temporary (i int)",
            "DROP TABLE t",
            "/*! DROP TABLE t */",
            "/* not closed analyze table t",
            "",
        ] {
            assert!(!judged(text, false, false), "{text}");
        }
    }
}
