//! The filers' metadata store in MariaDB or MySQL. All filers share it, so losing a filer loses no object.

/// The name of the database and of its account.
pub const SCHEMA: &str = "seaweedfs";
/// The collation of object keys. `utf8mb4_bin` ignores trailing spaces, so `"a "` would overwrite `"a"`.
pub const COLLATION: &str = "utf8mb4_nopad_bin";

/// The database and account of an additional SeaweedFS cluster on the same server. `cluster` consists of letters,
/// digits and hyphens.
#[must_use]
pub fn schema_of(cluster: &str) -> String {
    format!("{SCHEMA}_{}", cluster.replace('-', "_"))
}

/// Idempotent SQL that creates the database and its account, one statement per line.
#[must_use]
pub fn database(schema: &str, password: &str) -> String {
    format!(
        "CREATE DATABASE IF NOT EXISTS {schema};\n\
         CREATE USER IF NOT EXISTS '{schema}'@'%' IDENTIFIED BY '{password}';\n\
         GRANT ALL ON {schema}.* TO '{schema}'@'%';\n"
    )
}

/// The content of `filer.toml`. Each filer must see the others' writes immediately, so the address is always that of
/// the primary.
///
/// A filer closes each connection beyond `connection_max_idle` after one query, and the next costs a TLS handshake and
/// a login.
#[must_use]
pub fn settings(schema: &str, host: &str, port: u16, password: &str) -> String {
    format!(
        "[mysql2]\nenabled = true\nhostname = \"{host}\"\nport = {port}\nusername = \"{schema}\"\npassword = \"{password}\"\n\
         database = \"{schema}\"\nconnection_max_idle = 20\nconnection_max_open = 50\nconnection_max_lifetime_seconds = 0\n\
         interpolateParams = true\nenableUpsert = true\n\
         upsertQuery = \"\"\"INSERT INTO `%s` (`dirhash`,`name`,`directory`,`meta`) VALUES (?,?,?,?) \
         ON DUPLICATE KEY UPDATE `meta` = VALUES(`meta`)\"\"\"\n\
         createTable = \"\"\"CREATE TABLE IF NOT EXISTS `%s` (`dirhash` BIGINT NOT NULL, `name` VARCHAR(766) NOT NULL, \
         `directory` TEXT NOT NULL, `meta` LONGBLOB, PRIMARY KEY (`dirhash`, `name`)) DEFAULT CHARSET=utf8mb4 COLLATE={COLLATION}\"\"\"\n"
    )
}

/// Go's `os.ModeDir`, with the permissions that a filer gives to the parent of an S3 object.
const DIRECTORY_MODE: u32 = 1 << 31 | 0o771;

#[derive(prost::Message)]
struct StoredEntry {
    #[prost(bool, tag = "2")]
    is_directory: bool,
    #[prost(message, optional, tag = "4")]
    attributes: Option<StoredAttributes>,
}

#[derive(prost::Message)]
struct StoredAttributes {
    #[prost(uint64, tag = "2")]
    modified: u64,
    #[prost(uint32, tag = "3")]
    mode: u32,
    #[prost(uint64, tag = "6")]
    created: u64,
}

/// The first bytes of every directory's `meta` column.
pub const DIRECTORY_PREFIX: [u8; 2] = [0x10, 1];

/// The `meta` column of an implicit directory.
#[must_use]
pub fn directory_meta(unix_seconds: u64) -> Vec<u8> {
    let attributes = StoredAttributes {
        modified: unix_seconds,
        mode: DIRECTORY_MODE,
        created: unix_seconds,
    };
    prost::Message::encode_to_vec(&StoredEntry {
        is_directory: true,
        attributes: Some(attributes),
    })
}
