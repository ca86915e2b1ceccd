//! The table map event, which gives a table the id that row events refer to.
//!
//! ```text
//! table id 6 │ flags 2 │ length 1 │ schema │ 0 │ length 1 │ table │ 0 │ columns
//! ```
//!
//! The free functions read one field, and need the body only up to its end.

use crate::fields::{DecodeError, Fields};

/// The size of the table id and flags, with which row events start too.
pub const FIXED_BYTES: usize = 8;

/// Identifies a table within one event group.
pub type TableId = [u8; 6];

/// A table map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TableMap<'a> {
    /// The id that row events refer to.
    pub id: TableId,
    /// The database.
    pub schema: &'a [u8],
    /// The table.
    pub table: &'a [u8],
    /// The column count, types and metadata, still encoded.
    pub columns: &'a [u8],
}

impl<'a> TableMap<'a> {
    /// Decodes a body.
    pub fn parse(body: &'a [u8]) -> Result<Self, DecodeError> {
        let mut fields = Fields(body);
        let (id, _flags) = (fields.array()?, fields.u16()?);
        let (schema, table) = (terminated_name(&mut fields)?, terminated_name(&mut fields)?);
        Ok(Self {
            id,
            schema,
            table,
            columns: fields.rest(),
        })
    }
}

/// The table id in the body of a table map or row event.
pub fn id(body: &[u8]) -> Option<TableId> {
    body.first_chunk().copied()
}

/// The database in a body.
pub fn schema(body: &[u8]) -> Option<&[u8]> {
    name(&mut Fields(body.get(FIXED_BYTES..)?)).ok()
}

/// The table's name in a body.
pub fn table(body: &[u8]) -> Option<&[u8]> {
    let mut fields = Fields(body.get(FIXED_BYTES..)?);
    terminated_name(&mut fields).and_then(|_schema| name(&mut fields)).ok()
}

fn name<'a>(fields: &mut Fields<'a>) -> Result<&'a [u8], DecodeError> {
    let length = fields.u8()?;
    fields.bytes(length.into())
}

fn terminated_name<'a>(fields: &mut Fields<'a>) -> Result<&'a [u8], DecodeError> {
    let name = name(fields)?;
    fields.u8()?;
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &[u8] = b"\x07\0\0\0\0\0\x01\0\x03app\0\x02t1\0\x01\x03\0";

    #[test]
    fn names_have_a_length_and_a_terminator() {
        let expected = TableMap {
            id: [7, 0, 0, 0, 0, 0],
            schema: b"app",
            table: b"t1",
            columns: &[1, 3, 0],
        };
        assert_eq!(TableMap::parse(BODY), Ok(expected));
    }

    #[test]
    fn a_field_is_returned_only_if_it_is_complete() {
        for length in 0..=BODY.len() {
            let body = &BODY[..length];
            assert_eq!(id(body), (length >= 6).then_some([7, 0, 0, 0, 0, 0]));
            assert_eq!(schema(body), (length >= 12).then_some(&b"app"[..]));
            assert_eq!(table(body), (length >= 16).then_some(&b"t1"[..]));
            assert_eq!(TableMap::parse(body).is_ok(), length >= 17);
        }
    }
}
