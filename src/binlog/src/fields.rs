//! Reads little-endian and length-encoded fields from the front of a byte string.

/// Why a field cannot be read. Callers turn it into their own errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecodeError {
    /// The input ends inside a field of fixed size.
    ShortField,
    /// The input ends inside a field whose length it has declared.
    ShortString,
    /// A length-encoded integer starts with an invalid byte.
    InvalidLength,
}

/// The unread part of an event.
#[derive(Debug, Clone, Copy)]
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    /// The unread bytes.
    pub const fn rest(self) -> &'a [u8] {
        self.0
    }

    /// Whether nothing is left.
    pub const fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// The next `N` bytes.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (field, rest) = self.0.split_first_chunk().ok_or(DecodeError::ShortField)?;
        self.0 = rest;
        Ok(*field)
    }

    /// The next byte.
    pub fn u8(&mut self) -> Result<u8, DecodeError> {
        self.array().map(u8::from_le_bytes)
    }

    /// An integer of two bytes.
    pub fn u16(&mut self) -> Result<u16, DecodeError> {
        self.array().map(u16::from_le_bytes)
    }

    /// An integer of four bytes.
    pub fn u32(&mut self) -> Result<u32, DecodeError> {
        self.array().map(u32::from_le_bytes)
    }

    /// An integer of eight bytes.
    pub fn u64(&mut self) -> Result<u64, DecodeError> {
        self.array().map(u64::from_le_bytes)
    }

    /// The next `length` bytes.
    pub fn bytes(&mut self, length: u64) -> Result<&'a [u8], DecodeError> {
        usize::try_from(length)
            .ok()
            .and_then(|length| self.0.split_off(..length))
            .ok_or(DecodeError::ShortString)
    }

    /// A length-encoded integer.
    pub fn lenenc(&mut self) -> Result<u64, DecodeError> {
        match self.u8()? {
            small @ 0..=0xfa => Ok(u64::from(small)),
            0xfc => self.u16().map(u64::from),
            0xfd => self
                .array()
                .map(|[a, b, c]| u64::from(u32::from_le_bytes([a, b, c, 0]))),
            0xfe => self.u64(),
            0xfb | 0xff => Err(DecodeError::InvalidLength),
        }
    }

    /// A string that follows its length-encoded length.
    pub fn string(&mut self) -> Result<&'a [u8], DecodeError> {
        let length = self.lenenc()?;
        self.bytes(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn length_encoded_integers_have_four_widths() {
        for (bytes, value) in [
            (&[0xfa][..], 250),
            (&[0xfc, 1, 2], 0x0201),
            (&[0xfd, 1, 2, 3], 0x03_0201),
            (&[0xfe, 1, 2, 3, 4, 5, 6, 7, 8], 0x0807_0605_0403_0201),
        ] {
            let mut fields = Fields(bytes);
            assert_eq!(fields.lenenc(), Ok(value));
            assert!(fields.is_empty());
            assert_eq!(Fields(&bytes[..bytes.len() - 1]).lenenc(), Err(DecodeError::ShortField));
        }
        for first in [0xfb, 0xff] {
            assert_eq!(Fields(&[first; 9]).lenenc(), Err(DecodeError::InvalidLength));
        }
    }

    #[test]
    fn a_string_cannot_exceed_its_input() {
        assert_eq!(Fields(b"\x02abc").string(), Ok(&b"ab"[..]));
        assert_eq!(Fields(b"\x04abc").string(), Err(DecodeError::ShortString));
        assert_eq!(Fields(b"abc").bytes(u64::MAX), Err(DecodeError::ShortString));
    }
}
