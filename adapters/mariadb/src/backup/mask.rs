//! Removes passwords and the original GTIDs from the output of `mariadb-binlog`.

/// After one of these words, every quoted string of the statement is masked. This errs towards masking too much.
const SECRET_WORDS: [&[u8]; 4] = [b"identified", b"password", b"global_priv", b"authentication_string"];
/// The variables that would give replayed transactions their original GTIDs.
const GTID_VARIABLES: [&[u8]; 3] = [
    b"@@session.gtid_domain_id",
    b"@@session.gtid_seq_no",
    b"@@session.server_id",
];
const END_OF_STATEMENT: &[u8] = b"/*!*/;";

/// A line-by-line filter. A statement with a password is masked and commented out, because replaying it would set the
/// mask as the password.
#[derive(Debug, Default)]
pub(super) struct Masker {
    /// Statements end with [`END_OF_STATEMENT`] from here on.
    delimited: bool,
    /// The lines of the current, unterminated statement.
    statement: Vec<Vec<u8>>,
    /// Whether the current statement contains one of `SECRET_WORDS`.
    secret: bool,
    /// The opening quote, while inside a string after such a word.
    quote: Option<u8>,
    rows: Rows,
}

/// The filter's position relative to a row event.
#[derive(Debug, Default, PartialEq, Eq)]
enum Rows {
    /// No encoded block is open.
    #[default]
    None,
    /// Inside the encoded block of an application table, which is kept.
    Kept,
    /// After the `Table_map` of a table in `mysql`, whose rows may contain passwords.
    AfterSystemTableMap,
    /// Inside the encoded block of such a table.
    Block,
    /// In the comments after the block.
    Comments,
}

impl Masker {
    /// The output for this line, including any buffered lines of its statement. `None` if the line is dropped or
    /// buffered.
    pub(super) fn line(&mut self, line: &[u8]) -> Option<Vec<u8>> {
        if self.statement.is_empty() {
            if self.should_omit(line) {
                return None;
            }
            if self.rows == Rows::Kept || line.starts_with(b"###") {
                return Some(line.to_vec());
            }
            let lower = line.to_ascii_lowercase();
            if lower.starts_with(b"/*") && GTID_VARIABLES.iter().any(|number| contains(&lower, number)) {
                return None;
            }
            if line.starts_with(b"DELIMITER ") {
                self.delimited = line.ends_with(END_OF_STATEMENT);
                return Some(line.to_vec());
            }
            if !self.delimited || line.starts_with(b"#") {
                let masked = self.masked(line);
                (self.secret, self.quote) = (false, None);
                return Some(masked);
            }
        }
        let masked = self.masked(line);
        self.statement.push(masked);
        line.ends_with(END_OF_STATEMENT).then(|| self.finish())
    }

    fn finish(&mut self) -> Vec<u8> {
        let comment: &[u8] = if self.secret { b"-- " } else { b"" };
        let lines: Vec<Vec<u8>> = self.statement.drain(..).map(|line| [comment, &line].concat()).collect();
        (self.secret, self.quote) = (false, None);
        lines.join(&b'\n')
    }

    /// The line with every string after a secret word masked.
    fn masked(&mut self, line: &[u8]) -> Vec<u8> {
        let lower = line.to_ascii_lowercase();
        let word = SECRET_WORDS.iter().filter_map(|word| position(&lower, word)).min();
        let open = match (self.secret, word) {
            (true, _) => 0,
            (false, Some(at)) => at,
            (false, None) => return line.to_vec(),
        };
        self.secret = true;
        let (open, rest) = line.split_at_checked(open).unwrap_or((line, &[]));
        let mut masked = open.to_vec();
        self.mask(rest, &mut masked);
        masked
    }

    /// Replaces what is between quotes.
    fn mask(&mut self, text: &[u8], out: &mut Vec<u8>) {
        let mut escaped = false;
        for &byte in text {
            match self.quote {
                None => {
                    out.push(byte);
                    if matches!(byte, b'\'' | b'"') {
                        self.quote = Some(byte);
                        out.extend_from_slice(b"***");
                    }
                }
                Some(_) if escaped => escaped = false,
                Some(_) if byte == b'\\' => escaped = true,
                // A doubled quote is treated as two adjacent strings, and both are masked.
                Some(quote) if byte == quote => {
                    self.quote = None;
                    out.push(byte);
                }
                Some(_) => {}
            }
        }
    }

    fn should_omit(&mut self, line: &[u8]) -> bool {
        let is_table_map = line.starts_with(b"#") && contains(line, b"Table_map: ");
        let (next, out) = match self.rows {
            Rows::None | Rows::Comments if is_table_map && contains(line, b"Table_map: `mysql`.") => {
                (Rows::AfterSystemTableMap, false)
            }
            Rows::None if line.starts_with(b"BINLOG '") => (Rows::Kept, false),
            // This line still belongs to the block.
            Rows::Kept if line.ends_with(b"/*!*/;") => (Rows::None, false),
            Rows::Kept => (Rows::Kept, false),
            Rows::AfterSystemTableMap if line.starts_with(b"BINLOG '") => (Rows::Block, true),
            Rows::AfterSystemTableMap => (Rows::AfterSystemTableMap, false),
            Rows::Block if line.ends_with(END_OF_STATEMENT) => (Rows::Comments, true),
            Rows::Block => (Rows::Block, true),
            Rows::Comments if line.starts_with(b"###") => (Rows::Comments, true),
            Rows::None | Rows::Comments => (Rows::None, false),
        };
        self.rows = next;
        out
    }
}

fn contains(text: &[u8], part: &[u8]) -> bool {
    position(text, part).is_some()
}

fn position(text: &[u8], part: &[u8]) -> Option<usize> {
    text.windows(part.len()).position(|window| window == part)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(text: &str) -> String {
        let mut masked = Masker::default();
        let lines = text.lines().filter_map(|line| masked.line(line.as_bytes()));
        lines
            .map(|line| String::from_utf8(line).unwrap())
            .collect::<Vec<_>>()
            .join("\n")
    }

    #[test]
    fn no_form_of_a_password_is_kept() {
        for statement in [
            "create user x@localhost identified by 'plain-secret'",
            "SET PASSWORD FOR 'x'@'localhost'='plain-secret'",
            "alter user x identified via mysql_native_password using 'plain-secret'",
            "CREATE USER x IDENTIFIED BY\n'plain-secret'",
            "CREATE USER x IDENTIFIED BY 'plain\\'plain-secret'",
            "CREATE USER x IDENTIFIED BY 'plain''plain-secret'",
            "CREATE USER x IDENTIFIED BY 'two\nplain-secret'",
            "CREATE SERVER s FOREIGN DATA WRAPPER mysql OPTIONS (HOST 'h', PASSWORD 'plain-secret')",
            "#Q> update mysql.global_priv set priv='plain-secret'",
        ] {
            let text = masked(&format!(
                "DELIMITER /*!*/;\n# at 5\n{statement}\n/*!*/;\n# at 6\nINSERT INTO t\nVALUES ('kept')\n/*!*/;\nDELIMITER ;"
            ));
            assert!(!text.contains("secret"), "{text}");
            let kept = "\nINSERT INTO t\nVALUES ('kept')\n/*!*/;\nDELIMITER ;";
            assert!(text.ends_with(kept), "{text}");
            let mut executed = text
                .lines()
                .filter(|line| !line.starts_with("--") && !line.starts_with('#'));
            assert!(
                !executed.any(|line| line.contains("***")),
                "a mask is no password: {text}"
            );
        }
    }

    #[test]
    fn rows_of_accounts_are_left_out_and_others_kept() {
        let rows = |table: &str| {
            format!(
                "#261217 Table_map: {table} mapped to number 24\n# at 7\n#261217 Write_rows: table id 24\n\n\
                 BINLOG '\nAAAA{0}\n'/*!*/;\n### INSERT INTO {table}\n###   @1='{0}'\n# Number of rows: 1",
                if table.starts_with("`mysql`") { "secret" } else { "kept" }
            )
        };
        let text = masked(&format!("{}\n{}", rows("`mysql`.`global_priv`"), rows("`app`.`t`")));
        assert!(!text.contains("secret"), "{text}");
        assert_eq!(text.matches("kept").count(), 2, "{text}");
    }

    #[test]
    fn the_old_numbers_are_not_replayed() {
        let text = masked(
            "/*M!100001 SET @@session.gtid_domain_id=101*//*!*/;\n/*M!100001 SET @@session.server_id=11*//*!*/;\n\
             /*M!100001 SET @@session.gtid_seq_no=4*//*!*/;\nSTART TRANSACTION",
        );
        assert_eq!(text, "START TRANSACTION");
    }
}
