//! Reads the fields of a protobuf message without copying them. The message may be truncated.

use prost::encoding::{WireType, decode_key, decode_varint};

/// The compression flag and the length that precede each gRPC message.
pub(crate) const PREFIX_BYTES: usize = 5;

/// One field. The value that does not apply to its wire type is zero or empty.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Field<'a> {
    pub(crate) tag: u32,
    pub(crate) number: u64,
    pub(crate) bytes: &'a [u8],
}

/// The fields up to the first malformed one.
pub(crate) fn fields(mut message: &[u8]) -> impl Iterator<Item = Field<'_>> {
    std::iter::from_fn(move || {
        // An error would allocate.
        message.first()?;
        let (tag, wire_type) = decode_key(&mut message).ok()?;
        let (number, length) = match wire_type {
            WireType::Varint => (decode_varint(&mut message).ok()?, 0),
            WireType::LengthDelimited => (0, usize::try_from(decode_varint(&mut message).ok()?).ok()?),
            WireType::SixtyFourBit => (0, 8),
            WireType::ThirtyTwoBit => (0, 4),
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        let (bytes, rest) = message.split_at(length.min(message.len()));
        message = rest;
        Some(Field { tag, number, bytes })
    })
}

/// The length of the first gRPC message of a body, including its prefix.
pub(crate) fn framed_length(body: &[u8]) -> Option<usize> {
    let [_, length @ ..] = *body.first_chunk::<PREFIX_BYTES>()?;
    usize::try_from(u32::from_be_bytes(length))
        .ok()?
        .checked_add(PREFIX_BYTES)
}
