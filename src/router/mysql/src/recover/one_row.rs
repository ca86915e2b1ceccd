//! Decides whether a `WHERE` clause matches at most one row. If so, a logged update's matched and changed counts are
//! equal, and the result can be reconstructed for a client with `CLIENT_FOUND_ROWS`.

use super::words::{Word, Words};

/// A column of a unique key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KeyColumn {
    pub(crate) name: Vec<u8>,
    pub(crate) kind: Kind,
}

/// How a column compares with constants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Integer,
    Text,
    /// Two distinct values may compare equal to one constant.
    Other,
}

impl Kind {
    /// Classifies a type as written in `information_schema.COLUMNS`.
    pub(super) fn of(column_type: &str) -> Self {
        let name = column_type.split(['(', ' ']).next().unwrap_or_default();
        match name.to_ascii_lowercase().as_str() {
            "tinyint" | "smallint" | "mediumint" | "int" | "bigint" => Self::Integer,
            "char" | "varchar" | "binary" | "varbinary" | "uuid" => Self::Text,
            _ => Self::Other,
        }
    }
}

/// Whether the `WHERE` clause equates every column of `key` with a constant, and its other conditions only narrow the
/// match.
pub(super) fn matches_one_row(text: &[u8], key: &[KeyColumn]) -> bool {
    let Some(conditions) = conditions(text) else {
        return false;
    };
    let is_fixed = |column: &KeyColumn| {
        conditions
            .iter()
            .any(|condition| equates_to_constant(condition, column))
    };
    !key.is_empty() && key.iter().all(is_fixed)
}

/// The operands of the `WHERE` clause that are certainly joined by a top-level `AND`; `None` unless it is a plain
/// conjunction.
fn conditions(text: &[u8]) -> Option<Vec<Vec<Word<'_>>>> {
    let mut depth = 0_u32;
    let mut words = with_qualified_names_quoted(text).skip_while(|word| {
        match word {
            Word::Symbol(b'(') => depth = depth.saturating_add(1),
            Word::Symbol(b')') => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth > 0 || !word.is("WHERE")
    });
    words.next()?;
    let mut conditions = vec![Vec::new()];
    let mut first_enclosed = None;
    let mut depth = 0_u32;
    for word in words {
        let is_top = depth == 0;
        match word {
            Word::Symbol(b'(') => depth = depth.saturating_add(1),
            Word::Symbol(b')') => depth = depth.saturating_sub(1),
            Word::Unreadable => return None,
            // `:=` takes the rest of the clause as its operand.
            Word::Symbol(b'|' | b'&' | b':') if is_top => return None,
            word if is_top && ["OR", "XOR", "BETWEEN", "NOT"].iter().any(|it| word.is(it)) => return None,
            word if is_top && ["ORDER", "LIMIT"].iter().any(|it| word.is(it)) => break,
            Word::Symbol(b';') if is_top => break,
            word if is_top && word.is("AND") => {
                conditions.push(Vec::new());
                continue;
            }
            word if is_top && encloses_expressions(word) => first_enclosed = first_enclosed.or(Some(conditions.len())),
            _ => {}
        }
        conditions.last_mut()?.push(word);
    }
    // Where such a construct ends is unknown, because `END` and `DAY` are valid column names. It has ended before a last
    // operand of the form `column = constant`.
    let last = conditions.pop();
    conditions.truncate(first_enclosed.unwrap_or(usize::MAX));
    conditions.extend(last);
    Some(conditions)
}

/// Whether `word` starts `CASE … END`, `INTERVAL … unit` or `{ name … }`, which may contain `AND` without parentheses.
fn encloses_expressions(word: Word<'_>) -> bool {
    word.is("CASE") || word.is("INTERVAL") || word == Word::Symbol(b'{')
}

/// The statement's tokens. A word after a dot is a name even if it is reserved, as in `t.order`.
fn with_qualified_names_quoted(text: &[u8]) -> impl Iterator<Item = Word<'_>> {
    let mut previous = None;
    Words::of(text).map(move |word| match (previous.replace(word), word) {
        (Some(Word::Symbol(b'.')), Word::Bare(name)) => Word::Quoted(name),
        _ => word,
    })
}

/// Whether a condition is `column = constant`, optionally in parentheses.
fn equates_to_constant(condition: &[Word<'_>], column: &KeyColumn) -> bool {
    if let [Word::Symbol(b'('), inside @ .., Word::Symbol(b')')] = condition {
        return equates_to_constant(inside, column);
    }
    let Some(equals) = condition.iter().position(|word| *word == Word::Symbol(b'=')) else {
        return false;
    };
    let (name, constant) = condition.split_at(equals);
    let names_column = match name {
        [name] | [_, Word::Symbol(b'.'), name] | [_, Word::Symbol(b'.'), _, Word::Symbol(b'.'), name] => {
            matches!(name, Word::Bare(name) | Word::Quoted(name) if name.eq_ignore_ascii_case(&column.name))
        }
        _ => false,
    };
    names_column
        && match constant {
            [_, Word::Text] => column.kind != Kind::Other,
            [_, Word::Bare(digits)] | [_, Word::Symbol(b'-'), Word::Bare(digits)] => {
                column.kind == Kind::Integer && digits.iter().all(u8::is_ascii_digit)
            }
            _ => false,
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meets(text: &str) -> bool {
        let id = KeyColumn {
            name: b"id".to_vec(),
            kind: Kind::of("bigint(20) unsigned"),
        };
        matches_one_row(text.as_bytes(), &[id])
    }

    #[test]
    fn a_key_that_is_compared_with_a_constant_is_one_row() {
        for text in [
            "UPDATE t SET v = v + 1 WHERE id = 5 AND v = 3",
            "UPDATE `app_t` SET `v` = (SELECT 1 FROM u WHERE u.a = 1) WHERE `app_t`.`id` = '5'",
            "UPDATE t SET v = 1 WHERE (id = -5) AND (a IN (1, 2) OR b = 3) LIMIT 1",
            "UPDATE t SET v = 1 WHERE deleted IS NULL AND app.t.id=5;",
        ] {
            assert!(meets(text), "{text}");
        }
        for text in [
            "UPDATE t SET v = 1",
            "UPDATE t SET id = 5 WHERE v = 3",
            "UPDATE t SET v = 1 WHERE id = 5 OR v = 3",
            "UPDATE t SET v = 1 WHERE NOT id = 5",
            "UPDATE t SET v = 1 WHERE v BETWEEN 1 AND id = 5",
            "UPDATE t SET v = 1 WHERE (id = 5) = 0",
            "UPDATE t SET v = 1 WHERE id = 5 = 0",
            "UPDATE t SET v = 1 WHERE id = 5 + v",
            "UPDATE t SET v = 1 WHERE id >= 5",
            "UPDATE t SET v = 1 WHERE id = other",
            "UPDATE t SET v = 1 WHERE id = 5 || v",
            "UPDATE t SET v = (SELECT 1 FROM t WHERE id = 5)",
            "UPDATE t SET v = 1 WHERE (id = 5) AND (1) OR (v = 1)",
        ] {
            assert!(!meets(text), "{text}");
        }
    }

    #[test]
    fn a_comparison_inside_another_expression_does_not_fix_the_key() {
        let meets = |clause: &str| meets(&format!("UPDATE t SET v = 1 WHERE {clause}"));
        for clause in [
            "CASE WHEN a AND id = 1 AND b THEN 0 ELSE 1 END",
            "CASE WHEN end AND id = 1 AND b THEN 0 ELSE 1 END",
            "d < NOW() - INTERVAL a AND id = 1 AND b DAY",
            "{ x a AND id = 1 AND b } = 0",
            "0 = @x := a AND id = 1",
            "id = 1 AND t.order = 2 OR v = 3",
        ] {
            assert!(!meets(clause), "{clause}");
        }
        for clause in [
            "id = 1 AND CASE WHEN a AND b THEN 0 ELSE 1 END",
            "d < NOW() - INTERVAL 1 DAY AND id = 1",
            "(CASE WHEN a THEN 0 END) AND id = 1 AND b",
            "t.order = 2 AND t.id = 1",
        ] {
            assert!(meets(clause), "{clause}");
        }
    }

    #[test]
    fn a_key_is_fixed_only_if_it_is_in_every_sql_mode() {
        for (mode, rest) in [
            ("ANSI_QUOTES", r#"v = 1 WHERE id = "other""#),
            ("ANSI_QUOTES", r#"v = 1 WHERE id = 5 AND "a\" OR 1 -- ""#),
            ("NO_BACKSLASH_ESCAPES", r"v = 1 WHERE id = '\' OR 1 -- '"),
            ("NO_BACKSLASH_ESCAPES", r"v = '\' -- ' WHERE id = 5"),
            ("PIPES_AS_CONCAT", "v = 1 WHERE (id = '5' || v)"),
            ("HIGH_NOT_PRECEDENCE", "v = 1 WHERE (NOT id = 5)"),
            ("ORACLE", "v = 1 WHERE id = :1"),
            ("MSSQL", "v = [a WHERE id = 5 AND b]"),
        ] {
            assert!(!meets(&format!("UPDATE t SET {rest}")), "{mode}: {rest}");
        }
        for rest in [r#""v" = "w""#, r"v = 'it\'s'", r"v = 'C:\'"] {
            assert!(meets(&format!("UPDATE t SET {rest} WHERE id = '5'")), "{rest}");
        }
    }

    #[test]
    fn every_column_of_the_key_counts_and_numbers_may_equal_several_texts() {
        let column = |name: &str, kind| KeyColumn {
            name: name.into(),
            kind: Kind::of(kind),
        };
        let both = [column("a", "int(11)"), column("b", "varchar(20)")];
        assert!(matches_one_row(b"UPDATE t SET v=1 WHERE a=1 AND b='x'", &both));
        assert!(!matches_one_row(b"UPDATE t SET v=1 WHERE a=1", &both));
        assert!(!matches_one_row(b"UPDATE t SET v=1 WHERE a=1 AND b=5", &both));
        assert!(!matches_one_row(
            b"UPDATE t SET v=1 WHERE d='1.5'",
            &[column("d", "double")]
        ));
        assert!(!matches_one_row(b"UPDATE t SET v=1 WHERE a=1", &[]));
    }
}
