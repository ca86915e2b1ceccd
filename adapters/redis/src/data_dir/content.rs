//! Whether an RDB or AOF file contains keys. The size of an empty file depends on the server's version, mode and modules.
//!
//! Only the metadata before the first key is read.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::Path;

/// `REDIS0010` or `VALKEY080`.
const MAGIC_BYTES: u64 = 9;
const CHECKSUM_BYTES: u64 = 8;
/// Longest RESP header, command name or annotation that is read.
const LINE_MAX: u64 = 256;
/// AOF commands that create no key.
const KEYLESS: [&str; 6] = ["SELECT", "MULTI", "EXEC", "FLUSHALL", "FLUSHDB", "FUNCTION"];

// RDB opcodes.
const FUNCTION: u8 = 0xF5;
const MODULE_AUX: u8 = 0xF7;
const AUX: u8 = 0xFA;
const RESIZE_DB: u8 = 0xFB;
const SELECT_DB: u8 = 0xFE;
const END: u8 = 0xFF;

/// Whether the file has a key or a write to one. Unreadable or unknown content counts as data: the server loads it or refuses to start.
pub(super) fn has_keys(path: &Path) -> bool {
    path.is_file() && File::open(path).map_or(true, |file| contains_keys(BufReader::new(file)))
}

fn contains_keys(input: impl BufRead) -> bool {
    Scanner(input)
        .scan()
        .unwrap_or_else(|error| error.kind() != ErrorKind::UnexpectedEof)
}

struct Scanner<R>(R);

impl<R: BufRead> Scanner<R> {
    /// Reads up to the first key, or fails with `UnexpectedEof`. An AOF may begin with an RDB preamble.
    fn scan(&mut self) -> io::Result<bool> {
        let start = self.0.fill_buf()?;
        if (start.starts_with(b"REDIS") || start.starts_with(b"VALKEY")) && self.rdb_has_keys()? {
            return Ok(true);
        }
        loop {
            if self.0.fill_buf()?.starts_with(b"#") {
                self.line()?;
                continue;
            }
            let words = self.header('*')?;
            self.header('$')?;
            let name = self.line()?;
            for _ in 1..words {
                let bytes = self.header('$')?;
                self.skip(bytes.saturating_add(2))?;
            }
            if !KEYLESS.iter().any(|it| it.eq_ignore_ascii_case(&name)) {
                return Ok(true);
            }
        }
    }

    fn rdb_has_keys(&mut self) -> io::Result<bool> {
        self.skip(MAGIC_BYTES)?;
        loop {
            match self.byte()? {
                AUX => (0..2).try_for_each(|_| self.skip_string())?,
                FUNCTION => self.skip_string()?,
                MODULE_AUX => self.skip_module()?,
                SELECT_DB => self.skip_lengths(1)?,
                RESIZE_DB => self.skip_lengths(2)?,
                END => return self.skip(CHECKSUM_BYTES).map(|()| false),
                _ => return Ok(true),
            }
        }
    }

    /// The module's id, then tagged values: integers, a float, a double or a string.
    fn skip_module(&mut self) -> io::Result<()> {
        self.skip_lengths(1)?;
        loop {
            match self.length()? {
                0 => return Ok(()),
                1 | 2 => self.skip_lengths(1)?,
                3 => self.skip(4)?,
                4 => self.skip(8)?,
                5 => self.skip_string()?,
                _ => return Err(ErrorKind::InvalidData.into()),
            }
        }
    }

    fn skip_string(&mut self) -> io::Result<()> {
        let bytes = match self.byte()? {
            // An integer of 1, 2 or 4 bytes.
            first @ 0xC0..=0xC2 => 1 << (first & 3),
            // LZF, with the compressed and the original length.
            0xC3 => (self.length()?, self.length()?).0,
            first => self.length_from(first)?,
        };
        self.skip(bytes)
    }

    fn skip_lengths(&mut self, count: usize) -> io::Result<()> {
        (0..count).try_for_each(|_| self.length().map(drop))
    }

    fn length(&mut self) -> io::Result<u64> {
        let first = self.byte()?;
        self.length_from(first)
    }

    fn length_from(&mut self, first: u8) -> io::Result<u64> {
        let (high, further) = match first {
            0..=0x7F => (first & 0x3F, first >> 6),
            0x80 => (0, 4),
            0x81 => (0, 8),
            _ => return Err(ErrorKind::InvalidData.into()),
        };
        (0..further).try_fold(u64::from(high), |length, _| Ok((length << 8) | u64::from(self.byte()?)))
    }

    fn header(&mut self, prefix: char) -> io::Result<u64> {
        let number = self.line()?.strip_prefix(prefix).and_then(|it| it.parse().ok());
        number.ok_or_else(|| ErrorKind::InvalidData.into())
    }

    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.by_ref().take(LINE_MAX).read_line(&mut line)?;
        match line.strip_suffix("\r\n") {
            Some(line) => Ok(line.to_owned()),
            None if self.0.fill_buf()?.is_empty() => Err(ErrorKind::UnexpectedEof.into()),
            None => Err(ErrorKind::InvalidData.into()),
        }
    }

    fn byte(&mut self) -> io::Result<u8> {
        let mut byte = [0];
        self.0.read_exact(&mut byte)?;
        Ok(byte[0])
    }

    fn skip(&mut self, bytes: u64) -> io::Result<()> {
        if io::copy(&mut self.0.by_ref().take(bytes), &mut io::sink())? < bytes {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The base file of a new Redis 8.8.0 in cluster mode.
    const EMPTY: &[u8] = b"REDIS0014\xfa\x09redis-ver\x058.8.0\xfa\x0aredis-bits\xc0\x40\xfa\x05ctime\xc2\x03\x3e6k\
        \xfa\x08used-mem\xc2\xe8\x87\x22\x00\xfa\x08aof-base\xc0\x01\xfa\x10cluster-asm-task\x00\xff\xf1h\xc7\x26x\xb2\xf2D";
    const SELECT: &[u8] = b"#TS:1\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n";
    const SET: &[u8] = b"*3\r\n$3\r\nset\r\n$1\r\na\r\n$1\r\n1\r\n";

    fn with_record(record: &[u8]) -> Vec<u8> {
        let (header, end) = EMPTY.split_at(EMPTY.len() - 9);
        [header, record, end].concat()
    }

    #[test]
    fn metadata_of_any_size_is_not_data() {
        assert_eq!(EMPTY.len(), 107);
        let long = [b"\xfa\x01a\x41\x00".as_slice(), &[7; 256]].concat();
        let module = b"\xf7\x81moduleid\x02\x02\x05\xc3\x02\x20ab\x04a double\x00";
        for record in [b"".as_slice(), &long, module, b"\xfe\x00\xfb\x00\x00"] {
            assert!(!contains_keys(&*with_record(record)), "{record:?}");
            assert!(contains_keys(&*with_record(&[record, b"\x00\x01a\x01b"].concat())));
        }
    }

    #[test]
    fn one_small_write_is_data_once_it_is_complete() {
        for preamble in [b"".as_slice(), EMPTY] {
            let file = [preamble, SELECT, SET].concat();
            for length in 0..=file.len() {
                assert_eq!(contains_keys(&file[..length]), length == file.len(), "{length}");
            }
        }
    }
}
