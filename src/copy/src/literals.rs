//! Recovers the literals that `SHOW CREATE TABLE` damages.
//!
//! It prints labels and defaults in utf8mb3, with `?` for other characters, and rounds FLOAT defaults to six digits.

use quorate_sql::quote::{hex_upper, identifier, literal, qualified};

use crate::column::Column;
use crate::error::Result;
use crate::session::{LONG, Session};
use crate::syntax;

/// Replaces doubtful literals in the column's definition with exact ones. `table` is qualified and quoted.
pub(crate) async fn correct(session: &mut Session, table: &str, column: &mut Column) -> Result<()> {
    if matches!(column.data_type.as_str(), "enum" | "set")
        && let Some(list) = syntax::first_list(&column.definition)
        && is_doubtful(&column.definition[list.inside.clone()])
    {
        let labels = labels(session, table, column, list.items.len()).await?;
        column.definition.splice(list.inside, labels);
    }
    let Some(at) = syntax::literal_default(&column.definition) else {
        return Ok(());
    };
    let printed = &column.definition[at.clone()];
    let exact = match column.data_type.as_str() {
        "float" if printed != b"0" => {
            let number = default(session, table, &column.name, "DOUBLE").await?;
            [b"'", number.as_slice(), b"'"].concat()
        }
        "char" | "varchar" | "binary" | "varbinary" | "enum" | "set" if is_doubtful(printed) => format!(
            "_binary {}",
            hex_upper(&default(session, table, &column.name, "BINARY").await?)
        )
        .into(),
        // Older servers print these in the wrong character set.
        text if text.ends_with("text")
            && session.version < [10, 11, 0]
            && (is_doubtful(printed) || printed.contains(&0)) =>
        {
            hex_upper(&default(session, table, &column.name, "BINARY").await?).into()
        }
        _ => return Ok(()),
    };
    column.definition.splice(at, exact);
    Ok(())
}

/// Some character sets have two codes for one Unicode character, so only ASCII is certain to survive.
fn is_doubtful(printed: &[u8]) -> bool {
    printed.contains(&b'?') || !printed.is_ascii()
}

/// Reads the labels, unused ones too, through a variable of the column's type.
async fn labels(session: &mut Session, table: &str, column: &Column, count: usize) -> Result<Vec<u8>> {
    let value = if column.data_type == "set" { "1 << (i - 1)" } else { "i" };
    let sql = format!(
        "BEGIN NOT ATOMIC DECLARE v TYPE OF {table}.{}; DECLARE labels LONGBLOB; \
         FOR i IN 1..{count} DO SET v = {value}; SET labels = CONCAT_WS(',', labels, CONCAT('X', QUOTE(HEX(CONCAT(v))))); END FOR; \
         SELECT labels; END",
        column.name
    );
    session.one(&sql).await
}

/// `DEFAULT()` needs a row. A derived table keeps the column's default, and has a row even if the table is empty.
async fn default(session: &mut Session, table: &str, column: &str, cast: &str) -> Result<Vec<u8>> {
    // Under LOCK TABLES, the table can have no alias.
    let row =
        format!("SELECT {column} AS v FROM (SELECT 1 AS quorate_one) quorate_row LEFT JOIN {table} ON FALSE LIMIT 1");
    session
        .one(&format!("SELECT CAST(DEFAULT(v) AS {cast}) FROM ({row}) q"))
        .await
}

/// Runs `ALTER TABLE`, which would otherwise round the table's FLOAT defaults.
pub async fn alter_table(session: &mut Session, schema: &str, table: &str, changes: &str) -> Result<()> {
    let floats = format!(
        "SELECT column_name FROM information_schema.columns WHERE table_schema = {} AND table_name = {} \
         AND data_type = 'float' AND column_default RLIKE '^[-0-9.e]+$'",
        literal(schema),
        literal(table)
    );
    let table = qualified(schema, table);
    let mut sql = format!("ALTER TABLE IF EXISTS {table} {changes}");
    for column in session.all::<String>(&floats).await? {
        let column = identifier(&column);
        let exact = default(session, &table, &column, "DOUBLE").await?;
        sql += &format!(
            ", ALTER {column} SET DEFAULT {}",
            literal(&String::from_utf8_lossy(&exact))
        );
    }
    session.run_within(LONG, sql).await
}
