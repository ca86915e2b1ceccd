//! Removes the torn tail that a power cut leaves in an AOF: a partial command and, on ext4, zeros, with which Redis
//! refuses to start.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use quorate_fs::{length_without_zeros, truncate_saving_tail};

use super::DataDir;

/// Longest RESP header, command name or annotation.
const LINE_MAX: u64 = 256;

impl DataDir {
    /// Cuts the AOF after its last complete command or transaction, if only a torn or zero-filled tail follows. Returns the copies
    /// of the removed bytes. Damage elsewhere is left as it is.
    ///
    /// # Errors
    /// A file cannot be read, copied or truncated.
    pub fn cut_torn_tail(&self) -> io::Result<Vec<PathBuf>> {
        let mut tail_copies = Vec::new();
        // A rewrite opens the next file before the previous one is synced, so the tail can begin in an earlier file.
        for (nth, path) in self.incremental_files().rev().enumerate() {
            let file = File::open(&path)?;
            let (length, mut end) = (file.metadata()?.len(), [0; 2]);
            // The usual case needs no scan: Redis itself drops an incomplete command from the last file.
            if nth == 0 && file.read_exact_at(&mut end, length.saturating_sub(2)).is_ok() && end == *b"\r\n" {
                break;
            }
            let written = length_without_zeros(&file)?;
            let Some(complete) = complete_length(BufReader::new(file), written)? else {
                break;
            };
            if complete < length {
                tail_copies.push(truncate_saving_tail(&path, complete, &self.dir)?);
            }
            if complete > 0 {
                break;
            }
        }
        Ok(tail_copies)
    }
}

/// Where the last complete command outside a transaction ends. None unless the first `length` bytes are the start of a valid AOF.
fn complete_length(input: impl BufRead, length: u64) -> io::Result<Option<u64>> {
    let (mut input, mut complete, mut in_transaction) = (input.take(length), 0, false);
    loop {
        match command(&mut input) {
            Ok(name) if name.eq_ignore_ascii_case(b"MULTI") => in_transaction = true,
            Ok(name) if !in_transaction || name.eq_ignore_ascii_case(b"EXEC") => {
                (complete, in_transaction) = (length - input.limit(), false);
            }
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(Some(complete)),
            Err(error) if error.kind() == ErrorKind::InvalidData => return Ok(None),
            Err(error) => return Err(error),
        }
    }
}

/// Reads one command and returns its name, or an annotation.
fn command(input: &mut impl BufRead) -> io::Result<Vec<u8>> {
    if input.fill_buf()?.starts_with(b"#") {
        return line(input);
    }
    let words = header(input, b'*')?;
    header(input, b'$')?;
    let name = line(input)?;
    for _ in 1..words {
        let bytes = header(input, b'$')?;
        io::copy(&mut input.take(bytes), &mut io::sink())?;
        if !line(input)?.is_empty() {
            return Err(ErrorKind::InvalidData.into());
        }
    }
    Ok(name)
}

fn header(input: &mut impl BufRead, prefix: u8) -> io::Result<u64> {
    let line = line(input)?;
    let number = line
        .strip_prefix(&[prefix])
        .and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
    number.ok_or_else(|| ErrorKind::InvalidData.into())
}

fn line(input: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    input.take(LINE_MAX).read_until(b'\n', &mut line)?;
    match line.strip_suffix(b"\r\n") {
        Some(line) => Ok(line.to_vec()),
        None if input.fill_buf()?.is_empty() => Err(ErrorKind::UnexpectedEof.into()),
        None => Err(ErrorKind::InvalidData.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use crate::data_dir::aof::tests::data_dir;

    const SET: &str = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\n\r\n\0\0\r\n";

    /// The incremental files after the repair.
    fn repaired<const N: usize>(files: [&str; N]) -> [String; N] {
        let dir = tempfile::tempdir().unwrap();
        let (aof_dir, mut manifest) = (dir.path().join("appendonlydir"), String::new());
        fs::create_dir(&aof_dir).unwrap();
        for (nth, content) in files.iter().enumerate() {
            manifest += &format!("file {nth}.aof seq {nth} type i\n");
            fs::write(aof_dir.join(format!("{nth}.aof")), content).unwrap();
        }
        fs::write(aof_dir.join("appendonly.aof.manifest"), manifest).unwrap();
        data_dir(&dir, "yes").cut_torn_tail().unwrap();
        std::array::from_fn(|nth| fs::read_to_string(aof_dir.join(format!("{nth}.aof"))).unwrap())
    }

    #[test]
    fn a_zero_filled_tail_is_cut_at_the_last_complete_transaction() {
        let (tail_copies, zeros) = (format!("#TS:1\r\n{SET}"), "\0".repeat(900));
        let whole = format!("{tail_copies}*1\r\n$5\r\nMULTI\r\n{SET}*1\r\n$4\r\nEXEC\r\n");
        for end in tail_copies.len()..=whole.len() {
            let expected = if end == whole.len() { &*whole } else { &*tail_copies };
            assert_eq!(repaired([&format!("{}{zeros}", &whole[..end])]), [expected]);
            assert_eq!(repaired([&whole[..end], &zeros]), [expected, ""]);
        }
    }

    #[test]
    fn damage_before_later_writes_is_not_cut() {
        let (hole, padded) = (format!("{SET}\0\0\0{SET}\0\0"), format!("{SET}\0\0"));
        assert_eq!(repaired([&hole]), [&*hole]);
        assert_eq!(repaired([&padded, SET]), [&*padded, SET]);
    }
}
