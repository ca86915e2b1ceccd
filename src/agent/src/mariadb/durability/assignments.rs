//! Finds assignments that keep a session's writes from the replicas.

use quorate_model::mariadb::LOCAL_DOMAIN;

use super::lexer::Token;

/// The left side of an assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Variable {
    SqlLogBin,
    GtidDomainId,
    InitConnect,
    /// A user variable, by the checksum of its name.
    User(u32),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Other,
    /// Before a variable's name.
    Target,
    /// After `sql_log_bin` without SET. In Oracle mode, `:=` may follow.
    BareName,
    Name(Variable),
    Value(Variable),
    /// After a value that leaves `sql_log_bin` on, unless an operator follows.
    Enabled,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Clause {
    #[default]
    Other,
    Set,
    SetStatement,
    /// A statement whose SET assigns columns.
    Dml,
}

/// Follows the SET lists in a stream of tokens.
#[derive(Debug, Default)]
pub(super) struct Assignments {
    state: State,
    clause: Clause,
    depth: u32,
    /// Number of `@` before the current name.
    at_signs: u8,
    /// Whether an assignment disables the binlog or selects the local GTID domain, which is not replicated.
    pub(super) unlogged: bool,
}

impl Assignments {
    /// The variable whose value is being read.
    pub(super) const fn target(&self) -> Option<Variable> {
        match self.state {
            State::Value(variable) => Some(variable),
            _ => None,
        }
    }

    pub(super) fn push(&mut self, token: Token<'_>) {
        let top_level = self.depth == 0 && self.at_signs == 0;
        match (self.clause, token) {
            (_, Token::Text(_) | Token::Symbol(b'.')) => return,
            (_, Token::Symbol(b'@')) => {
                self.at_signs = self.at_signs.saturating_add(1);
                return;
            }
            (_, Token::Word(b"SESSION" | b"LOCAL" | b"GLOBAL")) if self.at_signs != 1 => return,
            (_, Token::Symbol(b';')) => self.begin(Clause::Other, State::Other),
            (Clause::SetStatement, Token::Word(b"FOR")) | (Clause::Dml, Token::Word(b"THEN" | b"DO")) if top_level => {
                self.begin(Clause::Other, State::Other);
            }
            (Clause::Other, Token::Word(b"INSERT" | b"REPLACE" | b"UPDATE" | b"LOAD")) if top_level => {
                self.clause = Clause::Dml;
            }
            // CREATE OR REPLACE
            (Clause::Dml, Token::Word(b"PROCEDURE" | b"PACKAGE")) => self.clause = Clause::Other,
            // It may also follow the CHARACTER SET of a routine's header.
            (Clause::Other | Clause::Set, Token::Word(b"SET")) if top_level => self.begin(Clause::Set, State::Target),
            (Clause::Set, Token::Word(b"STATEMENT")) if top_level => self.clause = Clause::SetStatement,
            (Clause::Set | Clause::SetStatement, Token::Symbol(b',')) if top_level => {
                self.begin(self.clause, State::Target);
            }
            _ => self.state = self.advance(token),
        }
        match token {
            Token::Symbol(b'(') => self.depth = self.depth.saturating_add(1),
            Token::Symbol(b')') => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        self.at_signs = 0;
    }

    fn begin(&mut self, clause: Clause, state: State) {
        // In dynamic SQL, the value may be appended at run time.
        self.unlogged |= self.state == State::Value(Variable::SqlLogBin);
        (self.clause, self.state, self.depth) = (clause, state, 0);
    }

    fn advance(&mut self, token: Token<'_>) -> State {
        match (self.state, token) {
            (State::Target, Token::Word(name) | Token::Quoted(name)) => match name {
                _ if self.at_signs == 1 => State::Name(Variable::User(crc32fast::hash(name))),
                b"SQL_LOG_BIN" => State::Name(Variable::SqlLogBin),
                b"GTID_DOMAIN_ID" => State::Name(Variable::GtidDomainId),
                b"INIT_CONNECT" => State::Name(Variable::InitConnect),
                _ => State::Other,
            },
            (State::Other, Token::Word(b"SQL_LOG_BIN")) if self.at_signs == 0 => State::BareName,
            (State::BareName, Token::Symbol(b':')) => State::Name(Variable::SqlLogBin),
            (State::Name(variable), Token::Symbol(b'=')) => State::Value(variable),
            (State::Value(Variable::SqlLogBin), Token::Word(value) | Token::Quoted(value))
                if self.keeps_binlog(value) =>
            {
                State::Enabled
            }
            (State::Value(Variable::SqlLogBin) | State::Enabled, _) => {
                self.unlogged = true;
                State::Other
            }
            (State::Value(Variable::GtidDomainId), Token::Word(value)) => {
                self.unlogged |= String::from_utf8_lossy(value).parse() == Ok(LOCAL_DOMAIN);
                self.state
            }
            (State::Name(_), Token::Symbol(b':')) | (State::Value(_), _) => self.state,
            _ => State::Other,
        }
    }

    /// The last statement of a MySQL dump restores the value that the dump has saved.
    const fn keeps_binlog(&self, value: &[u8]) -> bool {
        matches!(
            (self.at_signs, value),
            (0, b"1" | b"ON" | b"TRUE" | b"DEFAULT") | (1, b"MYSQLDUMP_TEMP_LOG_BIN") | (2, b"SQL_LOG_BIN")
        )
    }
}
