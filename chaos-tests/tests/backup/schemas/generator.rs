//! Seeded schemas with rows. Each has a parent table, a child table and some stored programs, whose names start with its prefix.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

const TEXTS: &str = r"'a' | '' | '?' | 'é ' | '😀' | '한글' | '表' | 'it''s' | 'a\\b' | 'x,y)' | '\0\n'";
const BYTES: &str = "X'' | X'00' | X'FF275C' | X'E25C27' | X'F09F9880' | X'20'";
const TIMES: &str = "'2026-03-01 01:00:00' | '2025-10-26 00:30:00.5' | '2025-10-26 01:30:00' | '2025-10-26 02:30:00' | '2030-12-31 23:59:59'";
/// Types, and values of each, separated by ` | `. `@` stands for a collation.
const TYPES: [(&str, &str); 19] = [
    ("TINYINT | MEDIUMINT UNSIGNED | INT(7) ZEROFILL | BOOL", "0 | 1 | 127"),
    (
        "BIGINT | DECIMAL(40,12)",
        "-9223372036854775808 | 9223372036854775807 | 1.000000000001",
    ),
    (
        "FLOAT | DOUBLE",
        "1.2345678 | 16777217 | -1e-30 | 3.4028234e38 | 0.30000000000000004 | 0",
    ),
    ("FLOAT(12,4) | DOUBLE(20,15)", "1234.5678 | 0.1 | -99.99999"),
    ("BIT(9) | BIT(64)", "b'0' | b'100000001' | 39"),
    ("CHAR(9) @ | VARCHAR(300) @ | VARCHAR(9) @", TEXTS),
    ("TEXT @ | MEDIUMTEXT COMPRESSED @", TEXTS),
    ("BINARY(5) | VARBINARY(9) | BLOB", BYTES),
    (
        "ENUM('👍','👎','?') COLLATE utf8mb4_bin | ENUM('👍','👎','?') COLLATE utf16_bin",
        "'👍' | '👎' | '?'",
    ),
    ("ENUM('2','1','it''s','','é') @", "'1' | '2' | 'it''s' | '' | 'é'"),
    (
        "SET('🍎','b','한') COLLATE utf8mb4_unicode_520_ci",
        "'' | '🍎' | '🍎,b,한'",
    ),
    (
        "ENUM(X'FF',X'FE') CHARACTER SET binary",
        "_binary X'FF' | _binary X'FE'",
    ),
    (
        "VARCHAR(4) CHARACTER SET cp932",
        "_cp932 X'8790' | _cp932 X'81E0' | _cp932 X'955C'",
    ),
    (
        "DATE | DATETIME | DATETIME(6)",
        "'0000-00-00' | '2026-02-30' | '2026-00-01' | '9999-12-31' | '1000-01-01'",
    ),
    ("TIMESTAMP | TIMESTAMP(6)", TIMES),
    ("TIME | TIME(3)", "'-838:59:59' | '00:00:00.001'"),
    ("YEAR", "0 | 1901 | 2000"),
    ("JSON", r#"'{"a": "😀"}' | '[1.0, null]'"#),
    (
        "UUID | INET6",
        "X'123E4567E89B12D3A456426655440000' | X'20010DB8000000000000000100020034'",
    ),
];
const COLLATIONS: &str = "utf8mb4_general_ci | utf8mb4_nopad_bin | utf8mb4_uca1400_ai_ci | utf8mb3_unicode_ci | latin1_german2_ci | \
    euckr_korean_ci | sjis_japanese_ci | gbk_bin | utf16_general_ci | utf32_bin";
const MODES: &str = " | STRICT_ALL_TABLES | TRADITIONAL | ANSI | ALLOW_INVALID_DATES | NO_BACKSLASH_ESCAPES | ORACLE | \
    NO_AUTO_VALUE_ON_ZERO | TIME_ROUND_FRACTIONAL | EMPTY_STRING_IS_NULL";
const ZONES: &str = "DEFAULT | DEFAULT | DEFAULT | '+00:00' | '+09:00' | '-08:00' | '+05:30'";
const GENERATED: &str = "DATE AS (DATE(at)) | DATE AS (at) | INT AS (HOUR(at)) | DECIMAL(5,1) AS (id * 0.333) | FLOAT AS (id * 1.1e0) | \
    VARCHAR(20) CHARACTER SET utf8mb4 AS (CONCAT(id, '😀')) | VARCHAR(20) CHARACTER SET euckr AS (CONCAT('한', id)) | \
    DATETIME AS (at + INTERVAL id DAY) | BIGINT AS (UNIX_TIMESTAMP(at)) | ENUM('x','y') AS (IF(id % 2, 'x', 'y'))";
const PARTITIONS: &str = "HASH (id) PARTITIONS 2 | LIST (id % 2) (PARTITION a VALUES IN (0), PARTITION b DEFAULT) | \
    RANGE (UNIX_TIMESTAMP(at)) (PARTITION a VALUES LESS THAN (UNIX_TIMESTAMP('2026-03-01 02:00:00')), PARTITION b VALUES LESS THAN MAXVALUE)";

pub(super) struct Schema {
    pub(super) prefix: String,
    /// Creates it and its first rows.
    pub(super) first: String,
    /// Further rows and DDL.
    pub(super) later: String,
}

struct Generator(StdRng);

impl Generator {
    fn pick(&mut self, choices: &'static str) -> &'static str {
        Vec::from_iter(choices.split(" | ")).choose(&mut self.0).unwrap()
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.0.random_ratio(percent, 100)
    }

    fn sometimes(&mut self, percent: u32, text: &str) -> String {
        if self.chance(percent) {
            text.to_owned()
        } else {
            String::new()
        }
    }

    /// A column's definition after its name, and its values.
    fn column(&mut self) -> (String, &'static str) {
        let (types, values) = *TYPES.choose(&mut self.0).unwrap();
        let (kind, collation, default) = (self.pick(types), self.pick(COLLATIONS), self.pick(values));
        let mut definition = kind.replace('@', &format!("COLLATE {collation}"));
        let fits =
            !kind.contains('@') || default.is_ascii() || (collation.starts_with("utf") && !collation.contains("mb3"));
        if fits && self.chance(60) {
            definition += &format!(" {} DEFAULT {default}", self.pick("NULL | NOT NULL"));
        }
        (
            definition + &self.sometimes(15, " INVISIBLE") + &self.sometimes(15, " COMMENT 'it''s, (한)'"),
            values,
        )
    }

    fn rows(&mut self, table: &str, columns: &[&'static str], ids: std::ops::Range<u32>) -> String {
        let names = String::from_iter((0..columns.len()).map(|index| format!(", c{index}")));
        let mut sql = format!("SET sql_mode='{}';\n", self.pick(MODES));
        for id in ids {
            let values = String::from_iter(columns.iter().map(|values| {
                let values = if self.chance(15) { "NULL | DEFAULT" } else { values };
                format!(", {}", self.pick(values))
            }));
            sql += &format!(
                "INSERT IGNORE INTO {table} (id, at, spot{names}) VALUES ({id}, {}, POINT({id}, 0.1){values});\n",
                self.pick(TIMES)
            );
        }
        sql + "SET sql_mode=ALLOW_INVALID_DATES;\n"
    }

    fn programs(&mut self, prefix: &str) -> String {
        let text = self.pick(TEXTS);
        let all = [
            format!(
                "CREATE VIEW {prefix}_z AS SELECT id, c0, {text} AS x FROM {prefix}_t; CREATE VIEW {prefix}_a AS SELECT * FROM {prefix}_z;"
            ),
            format!(
                "CREATE TRIGGER {prefix}_1 BEFORE INSERT ON {prefix}_child FOR EACH ROW SET NEW.note = HEX({text}); \
                 CREATE TRIGGER {prefix}_2 BEFORE INSERT ON {prefix}_child FOR EACH ROW PRECEDES {prefix}_1 SET NEW.note = 'first';"
            ),
            format!(
                "CREATE FUNCTION {prefix}_f(p VARCHAR(9)) RETURNS TEXT DETERMINISTIC RETURN HEX(CONCAT(p, HEX({text})));"
            ),
            format!(
                "CREATE EVENT {prefix}_e ON SCHEDULE EVERY 1 DAY STARTS '2036-07-01 03:00:00' DISABLE DO DO {text};"
            ),
        ];
        let (mode, names) = (
            self.pick(MODES).replace("ORACLE", ""),
            self.pick("utf8mb4 | utf8mb4 COLLATE utf8mb4_bin | latin1"),
        );
        format!(
            "SET sql_mode='{mode}', NAMES {names};\n{}\nSET NAMES utf8mb4;\n",
            all.map(|sql| self.sometimes(40, &sql)).join("\n")
        )
    }
}

pub(super) fn generate(seed: u64, prefix: String) -> Schema {
    let (mut it, table) = (Generator(StdRng::seed_from_u64(seed)), format!("{prefix}_t"));
    let (definitions, columns): (Vec<_>, Vec<_>) = (0..it.0.random_range(3..10)).map(|_| it.column()).unzip();
    let mut items = String::from_iter(
        definitions
            .iter()
            .enumerate()
            .map(|(index, sql)| format!(", c{index} {sql}")),
    );
    for index in 0..it.0.random_range(0..3) {
        items += &format!(
            ", g{index} {} {}",
            it.pick(GENERATED),
            it.pick("STORED | STORED INVISIBLE | VIRTUAL")
        );
        items += &it.sometimes(30, &format!(", KEY (g{index})"));
    }
    items += &it.sometimes(20, ", CHECK (id <> ORD('🙂'))");
    // The server accepts a string in an expression only if the table's character set has its characters.
    let has_expression = ["TEXT", "JSON", "BLOB", "CONCAT", "CHECK"]
        .iter()
        .any(|word| items.contains(word));
    let mut options = format!(
        "COLLATE {} {}",
        it.pick(if has_expression && !items.is_ascii() {
            "utf8mb4_general_ci | utf8mb4_nopad_bin"
        } else {
            COLLATIONS
        }),
        it.pick(" | ROW_FORMAT=COMPACT | COMMENT 'AUTO_INCREMENT=5'")
    );
    let (mut spot, mut reference) = ("POINT", String::new());
    match it.0.random_range(0..100) {
        0..6 => options += " WITH SYSTEM VERSIONING",
        6..8 => {
            items += ", since BIGINT UNSIGNED AS ROW START, till BIGINT UNSIGNED AS ROW END, PERIOD FOR SYSTEM_TIME (since, till)";
            options += " WITH SYSTEM VERSIONING";
        }
        8..16 if !items.contains("KEY") => options += it.pick(" ENGINE=Aria |  ENGINE=MyISAM"),
        16..40 => (spot, options) = ("BLOB", format!("{options} PARTITION BY {}", it.pick(PARTITIONS))),
        _ => {
            reference = format!(
                ", FOREIGN KEY (parent) REFERENCES {table} (id) ON DELETE {}",
                it.pick("CASCADE | SET NULL")
            );
        }
    }
    let start = format!(
        "SET sql_mode=ALLOW_INVALID_DATES, check_constraint_checks=0, time_zone={};\n",
        it.pick(ZONES)
    );
    let mut first = format!(
        "{start}CREATE TABLE {table} (id INT, at TIMESTAMP, spot {spot}{items}, PRIMARY KEY (id, at)) {options};\n\
         CREATE TABLE {prefix}_child (id INT AUTO_INCREMENT PRIMARY KEY, parent INT, note TEXT{reference}) CHARSET utf8mb4;\n"
    );
    first += &it.programs(&prefix);
    first += &it.rows(&table, &columns, 0..8);
    first += &format!(
        "INSERT INTO {prefix}_child (id, parent) VALUES (1, 2), (2, 3); UPDATE {prefix}_child SET id = id - 1; DELETE FROM {table} WHERE id = 7;\n"
    );
    // Writers in two zones.
    first += &it.sometimes(15, "SET time_zone='-11:00';\n");
    first += &it.rows(&table, &columns, 10..14);
    let mut later = start + &it.rows(&table, &columns, 20..24);
    later += &format!(
        "UPDATE IGNORE {table} SET c0 = {} WHERE id = 4; DELETE FROM {table} WHERE id = 2;\n",
        it.pick(columns[0])
    );
    later += &format!("ALTER TABLE {prefix}_child ADD added {};\n", it.column().0);
    Schema { prefix, first, later }
}
