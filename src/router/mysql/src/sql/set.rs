//! Parses a `SET` statement into its assignments.

mod journal;
pub(crate) mod values;
mod verdict;

pub(super) use verdict::classify;

use super::hint::Causal;
use super::lex::{Dialect, Kind, Lexer, Token};
use super::word::{is, is_any};

/// One part of a `SET`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SetAssignment<'a> {
    /// The assignment's target.
    pub(crate) target: Target<'a>,
    /// The value as written; empty if there is none.
    pub(crate) value: &'a [u8],
    /// Whether the value means the same whenever and wherever it is evaluated, so that it can be replayed.
    pub(crate) literal: bool,
}

/// The target of one part of a `SET`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target<'a> {
    /// A session variable, by name.
    Variable(&'a [u8]),
    /// A global variable, by name.
    Global(&'a [u8]),
    /// A user variable, by name without the `@`.
    User(&'a [u8]),
    /// `SET NAMES value`.
    Names,
    /// `SET CHARACTER SET value`.
    Charset,
    /// `SET ROLE value`.
    Role,
    /// `SET SESSION TRANSACTION value`.
    Transaction,
    /// `SET TRANSACTION value`: the next one only.
    NextTransaction,
    /// `SET @@tx_isolation = value`, by name. Without a scope it also applies to the next transaction only.
    NextVariable(&'a [u8]),
    /// `SET GLOBAL TRANSACTION value`.
    GlobalTransaction,
    /// `SET PASSWORD`, `SET DEFAULT ROLE`: an account.
    Account,
    /// `SET @quorate_causal_reads = value`.
    CausalReads,
    /// `SET @quorate_token = value`: a GTID from `SHOW QUORATE TOKEN`, with which a client makes its reads see another
    /// session's write.
    CausalPosition,
    /// Not understood.
    Unknown,
}

/// The parts of a `SET` statement, in order. Empty for any other statement.
pub(crate) fn set_assignments(text: &[u8], dialect: Dialect) -> SetAssignments<'_> {
    let mut lexer = Lexer::new(text, dialect);
    let started = lexer.eat("SET");
    SetAssignments {
        lexer,
        global: false,
        done: !started,
    }
}

/// See [`set_assignments`].
#[derive(Debug, Clone)]
pub(crate) struct SetAssignments<'a> {
    lexer: Lexer<'a>,
    /// Whether the last scope keyword was `GLOBAL`. It applies to the parts that follow.
    global: bool,
    done: bool,
}

impl<'a> Iterator for SetAssignments<'a> {
    type Item = SetAssignment<'a>;

    fn next(&mut self) -> Option<SetAssignment<'a>> {
        if self.done || self.lexer.at_end() {
            return None;
        }
        let assignment = self.part();
        self.done |=
            assignment.target == Target::Unknown || self.lexer.next().is_none_or(|token| token.kind != Kind::Comma);
        Some(assignment)
    }
}

impl<'a> SetAssignments<'a> {
    fn part(&mut self) -> SetAssignment<'a> {
        let global = self.lexer.eat("GLOBAL");
        let session = !global && (self.lexer.eat("SESSION") || self.lexer.eat("LOCAL"));
        if global || session {
            self.global = global;
        }
        if self.lexer.eat("TRANSACTION") {
            return self.rest_of_statement(match (global, session) {
                (true, _) => Target::GlobalTransaction,
                (_, true) => Target::Transaction,
                (false, false) => Target::NextTransaction,
            });
        }
        if !global
            && !session
            && let Some(assignment) = self.keyword_form()
        {
            return assignment;
        }
        self.assignment().unwrap_or(SetAssignment {
            target: Target::Unknown,
            value: &[],
            literal: false,
        })
    }

    /// The forms without `=`.
    fn keyword_form(&mut self) -> Option<SetAssignment<'a>> {
        if self.lexer.eat("NAMES") {
            return Some(self.value(Target::Names));
        }
        if self.lexer.eat("CHARSET")
            || self.lexer.eat_all(&["CHARACTER", "SET"])
            || self.lexer.eat_all(&["CHAR", "SET"])
        {
            return Some(self.value(Target::Charset));
        }
        if self.lexer.eat("ROLE") {
            return Some(self.value(Target::Role));
        }
        (self.lexer.eat("PASSWORD") || self.lexer.eat_all(&["DEFAULT", "ROLE"])).then(|| self.value(Target::Account))
    }

    fn assignment(&mut self) -> Option<SetAssignment<'a>> {
        let token = self.lexer.next()?;
        let target = match token.kind {
            Kind::UserVar => user(token.text.get(1..)?),
            Kind::SysVar => system(token.text.get(2..)?),
            Kind::Word | Kind::Quoted => {
                let mut name = token.name()?;
                if self.lexer.peek()?.kind == Kind::Dot {
                    self.lexer.next();
                    name = self.lexer.next()?.name()?;
                }
                if self.global {
                    Target::Global(name)
                } else {
                    Target::Variable(name)
                }
            }
            _ => return None,
        };
        let sign = self.lexer.next()?;
        (sign.kind == Kind::Assign || sign.is_op(b'=')).then(|| self.value(target))
    }

    /// The rest of the statement, commas included: nothing else may follow `TRANSACTION`.
    fn rest_of_statement(&mut self, target: Target<'a>) -> SetAssignment<'a> {
        let mut assignment = self.value(target);
        while self.lexer.peek().is_some_and(|token| token.kind == Kind::Comma) {
            self.lexer.next();
            let more = self.value(target);
            assignment.value = joined(assignment.value, more.value, self.lexer.text());
            assignment.literal &= more.literal;
        }
        assignment
    }

    /// Reads a value, up to the next comma outside parentheses.
    fn value(&mut self, target: Target<'a>) -> SetAssignment<'a> {
        let mut value: &[u8] = &[];
        let mut value_form = ValueForm::Nothing;
        let mut depth = 0_u32;
        while let Some(token) = self.lexer.peek() {
            match token.kind {
                Kind::Open => depth = depth.saturating_add(1),
                Kind::Close => depth = depth.saturating_sub(1),
                Kind::Comma if depth == 0 => break,
                Kind::Semicolon => break,
                _ => {}
            }
            self.lexer.next();
            value_form = value_form.then(&token);
            value = if value.is_empty() {
                token.text
            } else {
                joined(value, token.text, self.lexer.text())
            };
        }
        let literal = match target {
            Target::Names
            | Target::Charset
            | Target::Role
            | Target::Transaction
            | Target::NextTransaction
            | Target::GlobalTransaction => value_form != ValueForm::Expression,
            Target::User(_) => value_form == ValueForm::Constant || is_constant(value),
            _ => value_form == ValueForm::Constant || (value_form == ValueForm::Name && !is_time_function(value)),
        };
        SetAssignment { target, value, literal }
    }
}

/// The form of a value's tokens so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ValueForm {
    Nothing,
    /// A sign or a character set introducer, which a constant has to follow.
    Prefix,
    Constant,
    /// One bare word (`ON`, `utf8mb4`, `DEFAULT`).
    Name,
    /// Several words without anything to evaluate.
    Words,
    Expression,
}

impl ValueForm {
    fn then(self, token: &Token<'_>) -> Self {
        match (self, token.kind) {
            (Self::Nothing, Kind::Op) if matches!(token.text, b"-" | b"+") => Self::Prefix,
            (Self::Nothing, Kind::Word) if token.text.starts_with(b"_") => Self::Prefix,
            (Self::Nothing | Self::Prefix, Kind::Number | Kind::Text) | (Self::Constant, Kind::Text) => Self::Constant,
            (Self::Nothing, Kind::Word) => Self::Name,
            (Self::Nothing | Self::Constant | Self::Name | Self::Words, Kind::Word | Kind::Text | Kind::Quoted) => {
                Self::Words
            }
            _ => Self::Expression,
        }
    }
}

/// Variables that can have a separate value for one transaction.
const TRANSACTION_VARIABLES: [&str; 4] = [
    "TX_ISOLATION",
    "TX_READ_ONLY",
    "TRANSACTION_ISOLATION",
    "TRANSACTION_READ_ONLY",
];

/// Words that are constants in an expression.
fn is_constant(value: &[u8]) -> bool {
    is(value, "NULL") || is(value, "TRUE") || is(value, "FALSE")
}

/// Whether a bare word is evaluated although it looks like a name, such as `CURRENT_TIMESTAMP`.
fn is_time_function(value: &[u8]) -> bool {
    ["CURRENT_", "LOCALTIME", "UTC_", "SYSDATE"]
        .iter()
        .any(|prefix| value.get(..prefix.len()).is_some_and(|start| is(start, prefix)))
}

fn user(name: &[u8]) -> Target<'_> {
    if is(name, "QUORATE_CAUSAL_READS") {
        Target::CausalReads
    } else if is(name, "QUORATE_TOKEN") {
        Target::CausalPosition
    } else {
        Target::User(name)
    }
}

/// The target of `@@name`. Without its own scope it is the session's or the next transaction's, regardless of earlier
/// scope keywords.
fn system(name: &[u8]) -> Target<'_> {
    let Some(dot) = name.iter().position(|byte| *byte == b'.') else {
        return if is_any(name, &TRANSACTION_VARIABLES) {
            Target::NextVariable(name)
        } else {
            Target::Variable(name)
        };
    };
    let (scope, rest) = name.split_at_checked(dot).unwrap_or((name, &[]));
    let rest = rest.get(1..).unwrap_or_default();
    if is(scope, "SESSION") || is(scope, "LOCAL") {
        Target::Variable(rest)
    } else {
        Target::Global(if is(scope, "GLOBAL") { rest } else { name })
    }
}

/// From the start of `first` to the end of `last`, both parts of `text`.
fn joined<'a>(first: &'a [u8], last: &'a [u8], text: &'a [u8]) -> &'a [u8] {
    let offset = |part: &[u8]| part.as_ptr().addr().wrapping_sub(text.as_ptr().addr());
    text.get(offset(first)..offset(last).saturating_add(last.len()))
        .unwrap_or_default()
}

/// The causal level for a value of `@quorate_causal_reads`. `NULL` and `DEFAULT` give `None`, which means the router's
/// level.
pub(crate) fn causal_value(value: &[u8], dialect: Dialect) -> Option<Causal> {
    Causal::parse(&super::lex::unquote_or_same(value, dialect))
}

#[cfg(test)]
#[path = "set_test.rs"]
mod tests;
