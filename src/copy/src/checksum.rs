//! Compares the rows of a table on two servers: every column, including generated and invisible ones, and the history.
//!
//! Unlike `CHECKSUM TABLE`, the result does not depend on the row format or the server version.

use mysql_async::Row;
use quorate_sql::lex::Kind;

use crate::column::{Column, Storage};
use crate::error::Result;
use crate::lists::{list, sample};
use crate::session::{LONG, Session, bytes, text};
use crate::syntax;
use crate::table::Table;

/// Functions whose results differ between two reads, as the server prints them.
const VOLATILE: &str = "CURRENT_TIMESTAMP CURDATE CURTIME SYSDATE UTC_DATE UTC_TIME UTC_TIMESTAMP UNIX_TIMESTAMP RAND RANDOM_BYTES \
    UUID UUID_SHORT UUID_V4 UUID_V7 SYS_GUID USER CURRENT_USER SESSION_USER CURRENT_ROLE DATABASE CONNECTION_ID ENCRYPT";

/// The result of [`Table::compare_rows`].
#[derive(Debug)]
pub enum Comparison {
    /// Both servers return the same rows.
    Equal,
    /// They differ as described.
    Different(String),
}

impl Table {
    /// The number of rows that a copy has.
    pub async fn count(&self, session: &mut Session) -> Result<u64> {
        session
            .one_within(LONG, &format!("SELECT COUNT(*) {}", self.all_rows()))
            .await
    }

    /// Reads the table once on each server, and a second time to name the columns that differ. `ignored` has quoted column names.
    pub async fn compare_rows(&self, a: &mut Session, b: &mut Session, ignored: &[&str]) -> Result<Comparison> {
        // Virtual columns can build on each other and on ignored ones. Their definitions and inputs are still compared.
        let skips_virtual = !ignored.is_empty() || self.columns.iter().any(is_volatile);
        let mut columns = Vec::from_iter(
            self.columns
                .iter()
                .filter(|column| !ignored.contains(&column.name.as_str())),
        );
        columns.retain(|column| !(skips_virtual && column.storage == Storage::Virtual));
        let hashes = || {
            columns
                .iter()
                .map(|column| format!("IFNULL(MD5({}), '-')", column.exact()))
        };
        let whole_row = list(hashes().chain(["''".to_owned()]));
        let [left, right] = self
            .select(a, b, &format!("COUNT(*), {}", sum(&format!("CONCAT({whole_row})"))))
            .await?;
        if bytes(&left, 0) != bytes(&right, 0) {
            return Ok(Comparison::Different(format!(
                "{} and {} rows",
                text(&left, 0),
                text(&right, 0)
            )));
        }
        if bytes(&left, 1) == bytes(&right, 1) {
            return Ok(Comparison::Equal);
        }
        let [left, right] = self.select(a, b, &list(hashes().map(|hash| sum(&hash)))).await?;
        let different = columns
            .iter()
            .enumerate()
            .filter(|(index, _)| bytes(&left, *index) != bytes(&right, *index));
        let names = Vec::from_iter(different.map(|(_, column)| format!("column {}", column.name)));
        Ok(Comparison::Different(if names.is_empty() {
            "values in other rows".to_owned()
        } else {
            sample(&names)
        }))
    }

    async fn select(&self, a: &mut Session, b: &mut Session, values: &str) -> Result<[Row; 2]> {
        let sql = format!("SELECT {values} {}", self.all_rows());
        // Both run to their end: an abandoned query would break a session that a retry needs.
        let (left, right) = tokio::join!(a.one_within(LONG, &sql), b.one_within(LONG, &sql));
        Ok([left?, right?])
    }
}

/// Independent of the order of the rows.
fn sum(value: &str) -> String {
    format!("SUM(CAST(CONV(LEFT(MD5({value}), 16), 16, 10) AS UNSIGNED))")
}

fn is_volatile(column: &Column) -> bool {
    let expression = syntax::expression(&column.definition).filter(|_| column.storage == Storage::Virtual);
    syntax::tokens(expression.unwrap_or_default()).any(|(token, ..)| {
        matches!(token.kind, Kind::UserVar | Kind::SysVar) || VOLATILE.split(' ').any(|name| token.is(name))
    })
}
