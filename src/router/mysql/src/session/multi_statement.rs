//! Classifies a multi-statement sent while a read-only transaction is open on a replica.

use super::needs::{Effect, InReadOnlyTransaction, StatementProfile};
use crate::sql::classify::classify;
use crate::sql::lex::{Dialect, Kind, Lexer};

/// The classification of the whole text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MultiStatementKind {
    /// All statements are reads that create no session state.
    Read,
    /// The first statement ends the transaction, so the others run outside it.
    EndFirst,
    /// Some belong to the transaction, others do not.
    Mixed,
}

/// Classifies each statement. A compound statement (`BEGIN NOT ATOMIC … END`) is split into fragments, but is then
/// never classified as `Read`. `chained` is whether each COMMIT begins another transaction.
pub(crate) fn classify_multi_statement(text: &[u8], dialect: Dialect, chained: bool) -> MultiStatementKind {
    let mut profile =
        split_statements(text, dialect).map(|piece| StatementProfile::of(piece, &classify(piece, dialect)));
    let Some(first) = profile.next() else {
        return MultiStatementKind::Mixed;
    };
    let ends = matches!(first.effect, Effect::Commit | Effect::Rollback) && !chained;
    if ends || first.in_read_only_transaction == InReadOnlyTransaction::End {
        MultiStatementKind::EndFirst
    } else if is_plain_read(&first) && profile.all(|next| is_plain_read(&next)) {
        MultiStatementKind::Read
    } else {
        MultiStatementKind::Mixed
    }
}

fn is_plain_read(profile: &StatementProfile) -> bool {
    profile.effect == Effect::Read && profile.pin.is_none()
}

/// The text between semicolons.
fn split_statements(text: &[u8], dialect: Dialect) -> impl Iterator<Item = &[u8]> {
    let mut lexer = Lexer::new(text, dialect);
    std::iter::from_fn(move || {
        let rest = lexer.rest();
        lexer.peek()?;
        let end = loop {
            let before = lexer.rest().len();
            match lexer.next() {
                Some(token) if token.kind == Kind::Semicolon => {
                    break token.text.len().saturating_add(lexer.rest().len());
                }
                Some(_) => {}
                None => break before.min(lexer.rest().len()),
            }
        };
        rest.get(..rest.len().saturating_sub(end))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classified(text: &str) -> MultiStatementKind {
        classify_multi_statement(text.as_bytes(), Dialect::default(), false)
    }

    #[test]
    fn a_text_is_cut_at_its_semicolons() {
        let cut = |text: &'static str| -> Vec<&str> {
            split_statements(text.as_bytes(), Dialect::default())
                .map(|piece| std::str::from_utf8(piece).unwrap())
                .collect()
        };
        assert_eq!(
            cut("SELECT ';'; /* ; */ SELECT 2 -- ;\n; "),
            ["SELECT ';'", " /* ; */ SELECT 2 -- ;\n"]
        );
        assert_eq!(cut("COMMIT;x"), ["COMMIT", "x"]);
        assert!(cut(" -- nothing").is_empty());
    }

    #[test]
    fn reads_alone_belong_to_the_transaction() {
        assert_eq!(
            classified("SELECT 1; SELECT nothing; SHOW TABLES;"),
            MultiStatementKind::Read
        );
        for mixed in [
            "SELECT 1; COMMIT; INSERT INTO t VALUES (1)",
            "SELECT 1; SET @a = 1",
            "SELECT 1; SELECT @a := 1",
            "SELECT 1; SELECT GET_LOCK('a', 0)",
            "SELECT 1; BEGIN NOT ATOMIC SELECT 1; END",
            "SELECT 1; IF TRUE THEN SELECT 1; END IF",
            "SELECT 1; /*!50000 SELECT 2; COMMIT */",
            "SET GLOBAL wait_timeout = 9; SELECT 1",
            "COMMIT AND CHAIN; SELECT 1",
            "",
        ] {
            assert_eq!(classified(mixed), MultiStatementKind::Mixed, "{mixed}");
        }
    }

    #[test]
    fn a_leading_transaction_end_may_be_followed_by_anything() {
        for text in [
            "COMMIT; INSERT INTO t VALUES (1)",
            "ROLLBACK; SELECT 1",
            "BEGIN; UPDATE t SET a = 1; COMMIT",
            "CREATE TABLE t (a INT); SELECT 1",
        ] {
            assert_eq!(classified(text), MultiStatementKind::EndFirst, "{text}");
        }
        assert_eq!(
            classify_multi_statement(b"COMMIT; SELECT 1", Dialect::default(), true),
            MultiStatementKind::Mixed
        );
        assert_eq!(
            classified("START TRANSACTION READ ONLY; SELECT 1"),
            MultiStatementKind::Mixed
        );
    }
}
