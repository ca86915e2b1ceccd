//! The definition of one column of a table.

#[derive(Debug, Clone)]
pub(crate) struct Column {
    /// Quoted.
    pub(crate) name: String,
    pub(crate) data_type: String,
    /// Servers print it in the definition only where it differs from a default, and defaults vary with the version.
    pub(crate) collation: String,
    pub(crate) storage: Storage,
    /// Empty for an implicit column of system versioning.
    pub(crate) definition: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Storage {
    Plain,
    Stored,
    Virtual,
    /// The start or end of a row's version.
    Version,
}

impl Column {
    /// An expression whose text identifies the value. The text of a FLOAT has only six digits, and labels can be ambiguous.
    pub(crate) fn exact(&self) -> String {
        match self.data_type.as_str() {
            "float" => format!("CAST({} AS DOUBLE)", self.name),
            "enum" | "set" | "bit" => format!("CAST({} AS UNSIGNED)", self.name),
            _ => self.name.clone(),
        }
    }
}
