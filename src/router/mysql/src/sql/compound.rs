//! Distinguishes one statement with a body, whose semicolons are its own, from several statements.
//!
//! Only the start and the end of the text are examined, so a text that begins with one compound statement and ends with
//! another counts as one.

use super::lex::{Dialect, Kind, Lexer};

const STORED_PROGRAMS: [&str; 5] = ["PROCEDURE", "FUNCTION", "TRIGGER", "EVENT", "PACKAGE"];
const CONTROL_FLOW: [&str; 6] = ["IF", "CASE", "LOOP", "WHILE", "REPEAT", "FOR"];

/// Whether a text with inner semicolons is a single stored program or compound statement.
pub(super) fn is_one_compound_statement(text: &[u8], dialect: Dialect) -> bool {
    let mut lexer = Lexer::new(text, dialect);
    may_have_body(&mut lexer) && ends_with_body(lexer)
}

fn may_have_body(lexer: &mut Lexer<'_>) -> bool {
    if !lexer.eat("CREATE") && !lexer.eat("ALTER") {
        return lexer.eat_all(&["BEGIN", "NOT"]) || CONTROL_FLOW.iter().any(|word| lexer.eat(word));
    }
    lexer.eat_all(&["OR", "REPLACE"]);
    if lexer.eat("DEFINER") {
        // `=` and the user, then `@host` or the parentheses of `CURRENT_USER()`.
        lexer.nth(1);
        while lexer
            .peek()
            .is_some_and(|token| matches!(token.kind, Kind::UserVar | Kind::Open | Kind::Close))
        {
            lexer.next();
        }
    }
    lexer.eat("AGGREGATE");
    STORED_PROGRAMS.iter().any(|word| lexer.eat(word))
}

/// Whether the part after the last inner semicolon closes a block: `END …` or `UNTIL … END REPEAT`.
fn ends_with_body(lexer: Lexer<'_>) -> bool {
    let (mut previous, mut closes) = (Kind::Word, false);
    for token in lexer {
        if previous == Kind::Semicolon && token.kind != Kind::Semicolon {
            closes = token.is("END") || token.is("UNTIL");
        }
        previous = token.kind;
    }
    closes
}
