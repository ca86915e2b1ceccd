//! What a user reads with the `mariadb` client: plain `SELECT`s and `information_schema`.

use std::collections::{BTreeMap, BTreeSet};

/// A table, its schema column, and its other columns. The first of those starts with the prefix of a generated schema.
const DEFINITIONS: [(&str, &str, &str); 11] = [
    (
        "information_schema.tables",
        "table_schema",
        // Aria prints the options in effect, so a copy states those that the original left to their defaults.
        "table_name, table_type, engine, row_format, table_collation, IF(engine = 'Aria', '', create_options), table_comment",
    ),
    (
        "information_schema.columns",
        "table_schema",
        "table_name, column_name, ordinal_position, column_type, is_nullable, column_default, collation_name, extra, column_comment, generation_expression",
    ),
    (
        "information_schema.statistics",
        "table_schema",
        "table_name, index_name, seq_in_index, column_name, non_unique",
    ),
    (
        "information_schema.partitions",
        "table_schema",
        "table_name, partition_name, partition_method, partition_expression, partition_description",
    ),
    (
        "information_schema.referential_constraints",
        "constraint_schema",
        "table_name, constraint_name, unique_constraint_schema, referenced_table_name, delete_rule",
    ),
    (
        "information_schema.check_constraints",
        "constraint_schema",
        "table_name, constraint_name, check_clause",
    ),
    (
        "information_schema.views",
        "table_schema",
        "table_name, definer, security_type, collation_connection",
    ),
    (
        "information_schema.triggers",
        "trigger_schema",
        "trigger_name, action_order, action_statement, sql_mode, definer, collation_connection, database_collation",
    ),
    (
        "information_schema.parameters",
        "specific_schema",
        "specific_name, ordinal_position, dtd_identifier, collation_name",
    ),
    (
        "mysql.proc",
        "db",
        "name, HEX(body), sql_mode, definer, collation_connection, db_collation",
    ),
    (
        "mysql.event",
        "db",
        "name, HEX(body), starts, sql_mode, definer, status",
    ),
];

/// One line for each definition, value and default of a database.
pub(super) fn read(sql: &dyn Fn(&str) -> String, database: &str) -> BTreeSet<String> {
    let mut script = String::from_iter(
        DEFINITIONS
            .map(|(table, schema, columns)| format!("SELECT {columns} FROM {table} WHERE {schema} = '{database}';")),
    );
    let tables = sql(&format!("SHOW FULL TABLES FROM {database}"));
    let kinds = BTreeMap::from_iter(tables.lines().map(|line| line.split_once('\t').unwrap()));
    let columns = sql(&format!(
        "SELECT table_name, column_name, data_type, column_default IS NOT NULL AND is_generated = 'NEVER' \
         FROM information_schema.columns WHERE table_schema = '{database}'"
    ));
    for line in columns.lines() {
        let [table, column, data_type, has_default] = Vec::from_iter(line.split('\t')).try_into().unwrap();
        let shown = |value: &str| match data_type {
            "float" => format!("{value} * 1e0"),
            "timestamp" => format!("{value}, UNIX_TIMESTAMP({value})"),
            _ => format!("HEX(CONCAT({value}))"),
        };
        let mut values = shown(column);
        if has_default == "1" && kinds[table] != "VIEW" {
            values += &format!(", {}", shown(&format!("DEFAULT({column})")));
        }
        let is_versioned = kinds[table] == "SYSTEM VERSIONED";
        if is_versioned && !columns.contains(&format!("{table}\tsince")) {
            values += ", row_start, row_end";
        }
        let period = if is_versioned { "FOR SYSTEM_TIME ALL" } else { "" };
        // An index holds a virtual column as its writer computed it, so the result would depend on the query plan.
        let hint = if kinds[table] == "VIEW" { "" } else { "USE INDEX ()" };
        script += &format!("SELECT '{table}', '{column}', id, {values} FROM {database}.{table} {period} {hint};\n");
    }
    sql(&script).lines().map(|line| line.trim().to_owned()).collect()
}

/// Fails on a line that only one side has, unless it starts with one of `except`.
#[track_caller]
pub(super) fn assert_equal(expected: &BTreeSet<String>, actual: &BTreeSet<String>, except: &[String]) {
    let different = expected
        .symmetric_difference(actual)
        .filter(|line| !except.iter().any(|start| line.starts_with(start)));
    let lines = Vec::from_iter(
        different
            .take(40)
            .map(|line| format!("{} {line}", if actual.contains(line) { '+' } else { '-' })),
    );
    assert!(!expected.is_empty() && lines.is_empty(), "{}", lines.join("\n"));
}
