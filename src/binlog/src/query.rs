//! The query event, which logs a statement as text.
//!
//! ```text
//! thread 4 │ duration 4 │ schema length 1 │ error 2 │ status length 2 │ status variables │ schema │ 0 │ text
//! ```

use crate::fields::{DecodeError, Fields};

/// A statement and its context.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueryEvent<'a> {
    /// The session's `pseudo_thread_id`.
    pub thread: u32,
    /// The error code with which the statement ended after taking partial effect, or 0.
    pub error: u16,
    /// The session's settings, still encoded.
    pub status_variables: &'a [u8],
    /// The default schema, or empty.
    pub schema: &'a [u8],
    /// The statement, in the client's character set. In a compressed event, it is still compressed.
    pub text: &'a [u8],
}

impl<'a> QueryEvent<'a> {
    /// The size of the fields before the status variables.
    pub const FIXED_BYTES: usize = 13;

    /// Decodes a body.
    pub fn parse(body: &'a [u8]) -> Result<Self, DecodeError> {
        let mut fields = Fields(body);
        let (thread, _duration) = (fields.u32()?, fields.u32()?);
        let (schema_bytes, error, status_bytes) = (fields.u8()?, fields.u16()?, fields.u16()?);
        let status_variables = fields.bytes(status_bytes.into())?;
        let schema = fields.bytes(schema_bytes.into())?;
        let _terminator = fields.bytes(1)?;
        Ok(Self {
            thread,
            error,
            status_variables,
            schema,
            text: fields.rest(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &[u8] = b"\x09\0\0\0\x01\0\0\0\x03\x26\x04\x02\0xyapp\0COMMIT";

    #[test]
    fn the_text_follows_the_variables_and_the_schema() {
        let expected = QueryEvent {
            thread: 9,
            error: 1062,
            status_variables: b"xy",
            schema: b"app",
            text: b"COMMIT",
        };
        assert_eq!(QueryEvent::parse(BODY), Ok(expected));
    }

    #[test]
    fn a_body_that_ends_before_its_text_is_rejected() {
        for length in 0..BODY.len() - b"COMMIT".len() {
            let expected = if length < QueryEvent::FIXED_BYTES {
                DecodeError::ShortField
            } else {
                DecodeError::ShortString
            };
            assert_eq!(QueryEvent::parse(&BODY[..length]), Err(expected), "{length}");
        }
    }
}
