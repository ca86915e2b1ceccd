//! Classifies the SQL text of a command: whether it can commit, and whether it keeps the session's writes from the
//! replicas, as `SET sql_log_bin=0` does.

use super::assignments::{Assignments, Variable};
use super::lexer::{Lexer, Token};

/// Whether a command's reply can imply a commit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CommitEffect {
    /// It cannot. Such replies never wait for a replica's acknowledgement, so that an operator can still list and kill
    /// sessions.
    #[default]
    NoCommit,
    /// It may have committed. Even a SELECT can, through a view or a stored function.
    MayCommit,
    /// Its success implies that data is stored, even if it changed nothing itself.
    Write,
}

/// The part of a statement that decides its [`CommitEffect`].
#[derive(Debug, Clone, Copy)]
enum Clause {
    Start,
    /// In a SELECT or SHOW that has named no user table or stored function so far.
    Metadata {
        after_name: bool,
        after_from: bool,
    },
    From,
    Set,
    SetStatement,
    Decided,
}

/// Scans the commands of one connection.
#[derive(Debug)]
pub(crate) struct Scanner {
    lexer: Lexer,
    clause: Clause,
    effect: CommitEffect,
    assignments: Assignments,
    dynamic: DynamicSql,
}

/// Scans the string literals that the server may execute.
#[derive(Debug)]
struct DynamicSql {
    lexer: Lexer,
    assignments: Assignments,
    prefix: Prefix,
    /// After `PREPARE name FROM` or `EXECUTE IMMEDIATE`.
    executes: bool,
    target: Option<Variable>,
    /// The last user variable that was assigned a statement which disables replication.
    tainted: Option<u32>,
}

/// The preceding tokens. PREPARE and IMMEDIATE are not reserved, so alone they may be column names.
#[derive(Debug, Clone, Copy)]
enum Prefix {
    None,
    Execute,
    Prepare,
    PrepareName,
}

impl Scanner {
    pub(crate) fn new() -> Self {
        Self {
            lexer: Lexer::new(false),
            clause: Clause::Start,
            effect: CommitEffect::NoCommit,
            assignments: Assignments::default(),
            dynamic: DynamicSql {
                lexer: Lexer::new(false),
                assignments: Assignments::default(),
                prefix: Prefix::None,
                executes: false,
                target: None,
                tainted: None,
            },
        }
    }

    pub(crate) const fn begin(&mut self, no_backslash_escapes: bool) {
        self.lexer = Lexer::new(no_backslash_escapes);
    }

    pub(crate) fn feed(&mut self, text: &[u8]) {
        let (lexer, mut emit) = self.split();
        lexer.feed(text, &mut emit);
    }

    /// Ends a command. Returns its effect, and whether it disables replication.
    pub(crate) fn finish(&mut self) -> (CommitEffect, bool) {
        {
            let (lexer, mut emit) = self.split();
            lexer.finish(&mut emit);
        }
        (
            std::mem::take(&mut self.effect),
            std::mem::take(&mut self.assignments).unlogged,
        )
    }

    fn split(&mut self) -> (&mut Lexer, impl FnMut(Token<'_>)) {
        (&mut self.lexer, |token: Token<'_>| {
            let (clause, effect) = classify(self.clause, token);
            (self.clause, self.effect) = (clause, self.effect.max(effect));
            self.assignments.push(token);
            self.assignments.unlogged |= self.dynamic.push(token, self.assignments.target());
        })
    }
}

impl DynamicSql {
    /// Returns whether the statement executes text that disables replication. Consecutive literals count as concatenated.
    fn push(&mut self, token: Token<'_>, target: Option<Variable>) -> bool {
        let active = self.executes || self.target.is_some();
        let mut unlogged = false;
        if active && (target != self.target || matches!(token, Token::Symbol(b';') | Token::Word(b"USING"))) {
            self.lexer.finish(&mut |token| self.assignments.push(token));
            let found = std::mem::take(&mut self.assignments).unlogged;
            match self.target {
                Some(Variable::User(name)) if found => self.tainted = Some(name),
                Some(Variable::User(name)) => self.tainted = self.tainted.filter(|tainted| *tainted != name),
                _ => unlogged = found,
            }
            self.executes = false;
        }
        self.target = target;
        match token {
            Token::Text(text) if active => self.lexer.feed(text, &mut |token| self.assignments.push(token)),
            Token::Word(name) | Token::Quoted(name) if self.executes => {
                unlogged |= self.tainted == Some(crc32fast::hash(name));
            }
            _ => {}
        }
        self.prefix = match (self.prefix, token) {
            (prefix, Token::Text(_)) => prefix,
            (Prefix::Execute, Token::Word(b"IMMEDIATE")) | (Prefix::PrepareName, Token::Word(b"FROM")) => {
                self.executes = true;
                Prefix::None
            }
            (Prefix::Prepare, Token::Word(_) | Token::Quoted(_)) => Prefix::PrepareName,
            (_, Token::Word(b"EXECUTE")) => Prefix::Execute,
            (_, Token::Word(b"PREPARE")) => Prefix::Prepare,
            _ => Prefix::None,
        };
        unlogged
    }
}

fn classify(clause: Clause, token: Token<'_>) -> (Clause, CommitEffect) {
    let metadata = |after_name, after_from| (Clause::Metadata { after_name, after_from }, CommitEffect::NoCommit);
    let may_commit = (Clause::Decided, CommitEffect::MayCommit);
    match (clause, token) {
        (_, Token::Symbol(b';')) | (Clause::SetStatement, Token::Word(b"FOR")) => {
            (Clause::Start, CommitEffect::NoCommit)
        }
        (Clause::Decided | Clause::SetStatement, _) | (_, Token::Text(_)) => (clause, CommitEffect::NoCommit),
        (Clause::Start, Token::Word(keyword)) => match keyword {
            b"KILL" => (Clause::Decided, CommitEffect::NoCommit),
            b"SELECT" | b"SHOW" => metadata(false, false),
            b"SET" => (Clause::Set, CommitEffect::MayCommit),
            b"INSERT" | b"REPLACE" | b"UPDATE" | b"DELETE" | b"LOAD" | b"COMMIT" | b"XA" | b"CALL" | b"EXECUTE"
            | b"CREATE" | b"ALTER" | b"DROP" => (Clause::Decided, CommitEffect::Write),
            _ => may_commit,
        },
        (Clause::Set, Token::Word(b"STATEMENT")) => (Clause::SetStatement, CommitEffect::MayCommit),
        (Clause::From, Token::Word(b"INFORMATION_SCHEMA") | Token::Quoted(b"INFORMATION_SCHEMA")) => {
            metadata(true, true)
        }
        (Clause::Metadata { after_name, after_from }, _) => match token {
            Token::Word(b"FROM" | b"JOIN" | b"STRAIGHT_JOIN") => (Clause::From, CommitEffect::NoCommit),
            Token::Word(b"NEXT" | b"NEXTVAL") => may_commit,
            Token::Symbol(b'(') if after_name => may_commit,
            Token::Symbol(b',') if after_from => may_commit,
            Token::Symbol(_) | Token::Word(b"COUNT" | b"CONCAT" | b"WHERE" | b"AND" | b"OR" | b"IN") => {
                metadata(false, after_from)
            }
            _ => metadata(true, after_from),
        },
        _ => may_commit,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result must not depend on how the text is split, or on the previous command.
    fn scan(sql: &str) -> (CommitEffect, bool) {
        let mut scanner = Scanner::new();
        let results = [1, 2, 3, 7, 1000].map(|piece| {
            sql.as_bytes().chunks(piece).for_each(|text| scanner.feed(text));
            scanner.finish()
        });
        assert!(results.iter().all(|result| *result == results[0]), "{sql}: {results:?}");
        results[0]
    }

    #[test]
    fn every_spelling_of_disabling_the_binlog_is_found() {
        for sql in [
            "SET @@SESSION.SQL_LOG_BIN= 0",
            "set local `sql_log_bin` := off",
            "SET @@local . 'sql_log_bin'=false",
            "SET NAMES utf8, @a=CAST(f(1,2) AS CHAR CHARACTER SET utf8), @@sql_log_bin='OFF'",
            "/*!32316 SET @OLD_SQL_LOG_BIN=@@SQL_LOG_BIN, SQL_LOG_BIN=0*/",
            "/*M!100101SET*/ /* it's */ sql_log_bin -- it's\n = # it's\n 0",
            "SET sql_log_bin=1-1",
            "SET sql_log_bin=@on",
            "SET sql_log_bin=?",
            "SET STATEMENT max_statement_time=1, sql_log_bin=0 FOR INSERT INTO t VALUES (1)",
            "SET STATEMENT max_statement_time=1 FOR SET sql_log_bin=0",
            r"INSERT INTO t VALUES ('a\'', 'b''', '\\'); SET sql_log_bin=0",
            "CREATE OR REPLACE PROCEDURE p(a INT) SET sql_log_bin=0",
            "CREATE OR REPLACE EVENT e ON SCHEDULE EVERY 1 DAY DO BEGIN SET sql_log_bin=0; END",
            "IF REPLACE(a, b, c) THEN SET sql_log_bin=0; END IF",
            "BEGIN sql_log_bin := 0; END",
            r"PREPARE `s` FROM 'SET\nsql_log_bin=''OFF'''",
            "EXECUTE IMMEDIATE CONCAT('SET sql_', 'log_bin=', @v)",
            "EXECUTE IMMEDIATE 'SET sql_log_bin=?' USING 0",
            "SET @q='SET sql_log_bin=0', @r='x'; PREPARE s FROM @Q",
            "SET GLOBAL init_connect='SET sql_log_bin=0'",
            "SET SESSION gtid_domain_id=1000000000",
        ] {
            assert!(scan(sql).1, "{sql}");
        }
    }

    #[test]
    fn data_and_harmless_assignments_are_accepted() {
        for sql in [
            "SET sql_log_bin=1, sql_log_bin='on', sql_log_bin=DEFAULT, sql_log_bin=@@SESSION.sql_log_bin",
            "/*!40101 SET sql_log_bin=TRUE */;",
            "SET STATEMENT sql_log_bin=1 FOR SELECT 1, sql_log_bin=0 FROM t",
            "SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN",
            "SET @@SESSION.SQL_LOG_BIN = @MYSQLDUMP_TEMP_LOG_BIN",
            "SET @sql_log_bin=0, @a=IF(1, @@sql_log_bin=0, 2)",
            "SELECT 1, @@sql_log_bin=0, @sql_log_bin:=0 /* ; SET sql_log_bin=0 */ -- ; SET sql_log_bin=0",
            "UPDATE t SET sql_log_bin=0, a=CASE WHEN b THEN 1 END, sql_log_bin=0",
            r"INSERT INTO t (immediate, prepare) VALUES ('SET sql_log_bin=0', '\'; SET sql_log_bin=0')",
            "SELECT prepare FROM t WHERE a='SET sql_log_bin=0'",
            "CALL log('SET sql_log_bin=0')",
            "SET @q='SET sql_log_bin=0'; SET @q='DO 1'; PREPARE s FROM @q",
            "EXECUTE IMMEDIATE 'SELECT ?' USING '; SET sql_log_bin=0'",
            "SET gtid_domain_id=0",
        ] {
            assert!(!scan(sql).1, "{sql}");
        }
        let mut scanner = Scanner::new();
        scanner.begin(true);
        scanner.feed(br"SELECT 'a\', '; SET sql_log_bin=0'");
        assert!(!scanner.finish().1);
    }

    #[test]
    fn only_statements_that_cannot_commit_are_exempt() {
        for (sql, effect) in [
            ("KILL QUERY 7", CommitEffect::NoCommit),
            ("SHOW FULL PROCESSLIST;", CommitEffect::NoCommit),
            (
                "SELECT id, COUNT(*) FROM information_schema.processlist WHERE (a)",
                CommitEffect::NoCommit,
            ),
            (
                "SELECT * FROM information_schema.processlist, v",
                CommitEffect::MayCommit,
            ),
            ("SELECT * FROM v", CommitEffect::MayCommit),
            ("SELECT `f` ()", CommitEffect::MayCommit),
            ("SELECT NEXT VALUE FOR s", CommitEffect::MayCommit),
            ("SET autocommit=1", CommitEffect::MayCommit),
            ("KILL 7; BEGIN", CommitEffect::MayCommit),
            ("/*q:00*/insert ignore into t values (1)", CommitEffect::Write),
            (
                "SET STATEMENT max_statement_time=1 FOR DELETE FROM t",
                CommitEffect::Write,
            ),
        ] {
            assert_eq!(scan(sql).0, effect, "{sql}");
        }
    }
}
