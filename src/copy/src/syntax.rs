//! Finds the parts of the statements that `SHOW CREATE` prints.

use std::ops::Range;

use quorate_sql::lex::{Dialect, Kind, Lexer, Token};
use quorate_sql::quote::identifier;

/// The tokens of `sql`, each with its position and the number of parentheses around it.
pub(crate) fn tokens(sql: &[u8]) -> impl Iterator<Item = (Token<'_>, Range<usize>, usize)> {
    let (mut lexer, mut depth) = (Lexer::new(sql, Dialect::default()), 0_usize);
    std::iter::from_fn(move || {
        let token = lexer.next()?;
        let end = sql.len() - lexer.rest().len();
        let around = depth.saturating_sub(usize::from(token.kind == Kind::Close));
        depth = around + usize::from(token.kind == Kind::Open);
        Some((token, end - token.text.len()..end, around))
    })
}

/// The first parenthesised list of a text.
pub(crate) struct List {
    /// Without the parentheses.
    pub(crate) inside: Range<usize>,
    pub(crate) items: Vec<Vec<u8>>,
}

pub(crate) fn first_list(sql: &[u8]) -> Option<List> {
    let mut tokens = tokens(sql);
    let start = tokens.find(|(token, ..)| token.kind == Kind::Open)?.1.end;
    let (mut items, mut from) = (Vec::new(), start);
    for (_, at, depth) in
        tokens.filter(|(token, _, depth)| matches!((token.kind, depth), (Kind::Comma, 1) | (Kind::Close, 0)))
    {
        items.push(sql[from..at.start].trim_ascii().to_vec());
        from = at.end;
        if depth == 0 {
            return Some(List {
                inside: start..at.start,
                items,
            });
        }
    }
    None
}

/// The position after a keyword outside parentheses.
fn after(sql: &[u8], keyword: &str) -> Option<usize> {
    tokens(sql)
        .find(|(token, _, depth)| *depth == 0 && token.is(keyword))
        .map(|(_, at, _)| at.end)
}

/// The default in a column's definition, if it is a string or a number.
pub(crate) fn literal_default(column: &[u8]) -> Option<Range<usize>> {
    let start = after(column, "DEFAULT")? + 1;
    let rest = column.get(start..)?;
    let length = match rest.first()? {
        b'\'' => tokens(rest).next()?.1.end,
        b'-' | b'0'..=b'9' => {
            let number = rest.split(|byte| *byte == b' ').next()?;
            str::from_utf8(number).ok()?.parse::<f64>().ok().map(|_| number.len())?
        }
        _ => return None,
    };
    Some(start..start + length)
}

/// The expression of a generated column.
pub(crate) fn expression(column: &[u8]) -> Option<&[u8]> {
    let rest = column.get(after(column, "ALWAYS")?..)?;
    rest.get(first_list(rest)?.inside)
}

/// A table's options without the next `AUTO_INCREMENT` value, which also advances with inserts that roll back.
pub(crate) fn without_counter(options: &[u8]) -> Vec<u8> {
    const OPTION: &str = "AUTO_INCREMENT";
    let Some(end) = after(options, OPTION) else {
        return options.to_vec();
    };
    let rest = options[end..].iter().skip_while(|byte| **byte != b' ').skip(1);
    options[..end - OPTION.len()].iter().chain(rest).copied().collect()
}

/// Quotes `user@host`, or a role, which has no host.
pub(crate) fn account(definer: &str) -> String {
    match definer.rsplit_once('@').unwrap_or((definer, "")) {
        (role, "") => identifier(role),
        (user, host) => format!("{}@{}", identifier(user), identifier(host)),
    }
}

/// Returns the `OF columns` clause of `CREATE TRIGGER`, which is usually empty, and the text after `FOR EACH ROW`.
pub(crate) fn split_trigger(sql: &[u8]) -> Option<(&[u8], &[u8])> {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..);
    let (mut at, mut previous, mut columns) = (0, Vec::new(), 0..0);
    loop {
        let rest = sql.get(at..)?;
        let through = |end: &[u8]| Some(rest[1..].windows(end.len()).position(|window| window == end)? + 1 + end.len());
        at += match rest {
            [] => return None,
            [quote @ (b'`' | b'"' | b'\''), ..] => through(&[*quote])?,
            [b'/', b'*', ..] => through(b"*/")?,
            [b'#', ..] | [b'-', b'-', ..] => through(b"\n")?,
            [first, ..] if is_word(first) => {
                let word: Vec<u8> = rest
                    .iter()
                    .copied()
                    .take_while(is_word)
                    .map(|byte| byte.to_ascii_uppercase())
                    .collect();
                match (previous.as_slice(), word.as_slice()) {
                    (b"EACH", b"ROW") => return Some((sql.get(columns)?, &rest[word.len()..])),
                    (b"UPDATE", b"OF") => columns = at..at,
                    (_, b"ON") if columns.start > 0 => columns.end = at,
                    _ => {}
                }
                previous = word;
                previous.len()
            }
            _ => 1,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_parentheses_hide_separators_and_keywords() {
        let sql =
            b"CREATE TABLE `(` (\n `DEFAULT` enum('a,','b)') DEFAULT 'a,' COMMENT 'x',\n `f` float DEFAULT -1e-7,\n \
            `g` int(11) GENERATED ALWAYS AS (if(`f`,1,2)) STORED\n) AUTO_INCREMENT=7 COMMENT='AUTO_INCREMENT=1'";
        let List { inside, items } = first_list(sql).unwrap();
        let defaults = Vec::from_iter(items.iter().map(|item| literal_default(item).map(|at| &item[at])));
        assert_eq!(defaults, [Some(&b"'a,'"[..]), Some(b"-1e-7"), None]);
        assert_eq!(expression(&items[2]).unwrap(), b"if(`f`,1,2)");
        assert_eq!(without_counter(&sql[inside.end + 1..]), b" COMMENT='AUTO_INCREMENT=1'");
    }

    #[test]
    fn a_trigger_body_is_found_behind_quotes_and_comments() {
        for (sql, columns, body) in [
            (
                "CREATE TRIGGER app.a BEFORE INSERT ON app.t for\neach row SET @a='each row'",
                "",
                " SET @a='each row'",
            ),
            (
                "CREATE TRIGGER `each row``` /* each row */ AFTER DELETE -- it's\nON t FOR EACH ROW\nDO 1",
                "",
                "\nDO 1",
            ),
            (
                "CREATE TRIGGER a BEFORE UPDATE OF `on`, b ON t FOR EACH ROW DO 1",
                "OF `on`, b ",
                " DO 1",
            ),
        ] {
            assert_eq!(
                split_trigger(sql.as_bytes()),
                Some((columns.as_bytes(), body.as_bytes())),
                "{sql}"
            );
        }
        assert_eq!(split_trigger(b"CREATE TRIGGER `a"), None);
    }

    #[test]
    fn definers_are_users_or_roles() {
        assert_eq!(account("a@b@%"), "`a@b`@`%`");
        assert_eq!(account("owners@"), "`owners`");
    }
}
