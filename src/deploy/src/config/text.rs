//! Decodes the text files that users write.

use std::io;

/// Decodes UTF-8, or UTF-16 with a byte order mark as Windows PowerShell writes it. The mark is dropped.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => str::from_utf8(rest).map(str::to_owned).map_err(|error| {
            let line = rest[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
            format!("line {line} is not valid UTF-8")
        }),
    };
    // YAML parsers take NUL for the end of the input.
    let text = text.and_then(|text| match text.lines().position(|line| line.contains('\0')) {
        Some(index) => Err(format!("line {} has a NUL byte", index + 1)),
        None => Ok(text),
    });
    text.map_err(|cause| io::Error::new(io::ErrorKind::InvalidData, format!("{cause}; save the file as UTF-8")))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let (pairs, rest) = bytes.as_chunks();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.ok()
        .filter(|_| rest.is_empty())
        .ok_or_else(|| "it is not valid UTF-16".to_owned())
}
