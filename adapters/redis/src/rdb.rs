//! Streams a node's RDB over the replication protocol, like `redis-cli --rdb`.

use std::io;
use std::time::Duration;

use redis::{Cmd, cmd};
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};
use tokio::time::timeout;

use crate::Client;

/// A server that is preparing its RDB sends a newline every second.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// An hour of those newlines.
const KEEPALIVES_MAX: usize = 3600;
const LINE_BYTES_MAX: u64 = 1024;
const BUFFER_BYTES: usize = 128 * 1024;

impl Client {
    /// Writes a new RDB of the node to `output`.
    ///
    /// # Errors
    /// The node refuses `REPLCONF` or `SYNC`, or the transfer is incomplete.
    pub async fn copy_rdb(&self, address: &str, output: impl AsyncWrite + Unpin) -> io::Result<()> {
        let stream = self.dial(address).await?;
        match &self.tls {
            Some(tls) => {
                self.sync(timeout(SILENCE_MAX, tls.connect(address, stream)).await??, output)
                    .await
            }
            None => self.sync(stream, output).await,
        }
    }

    async fn sync(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        output: impl AsyncWrite + Unpin,
    ) -> io::Result<()> {
        let mut stream = BufReader::with_capacity(BUFFER_BYTES, stream);
        if let Some(password) = &self.account.password {
            request(
                &mut stream,
                cmd("AUTH")
                    .arg(self.account.user.as_deref().unwrap_or("default"))
                    .arg(password),
            )
            .await?;
        }
        request(&mut stream, cmd("REPLCONF").arg(&["capa", "eof", "rdb-only", "1"])).await?;
        let header = request(&mut stream, &cmd("SYNC")).await?;
        payload(&header, stream, output).await
    }
}

async fn request(stream: &mut (impl AsyncBufRead + AsyncWrite + Unpin), command: &Cmd) -> io::Result<String> {
    timeout(SILENCE_MAX, stream.write_all(&command.get_packed_command())).await??;
    timeout(SILENCE_MAX, stream.flush()).await??;
    for _ in 0..KEEPALIVES_MAX {
        let mut line = String::new();
        if timeout(SILENCE_MAX, (&mut *stream).take(LINE_BYTES_MAX).read_line(&mut line)).await?? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let line = line.trim_end();
        if let Some(error) = line.strip_prefix('-') {
            return Err(io::Error::other(error.to_owned()));
        }
        if !line.is_empty() {
            return Ok(line.to_owned());
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// The header is `$LENGTH`, or `$EOF:MARK` for a diskless transfer, which ends with the mark.
async fn payload(
    header: &str,
    input: impl AsyncBufRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mark = header.strip_prefix("$EOF:").unwrap_or_default().as_bytes();
    let length = if mark.is_empty() {
        header.strip_prefix('$').and_then(|length| length.parse().ok())
    } else {
        Some(u64::MAX)
    };
    let mut input =
        input.take(length.ok_or_else(|| io::Error::other(format!("unexpected reply to SYNC: {header:?}")))?);
    let mut pending = Vec::with_capacity(BUFFER_BYTES);
    while input.limit() > 0 && (mark.is_empty() || pending != mark) {
        if timeout(SILENCE_MAX, input.read_buf(&mut pending)).await?? == 0 {
            return Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the connection closed before the end of the RDB",
            ));
        }
        let ready = pending.len().saturating_sub(mark.len());
        output.write_all(pending.get(..ready).unwrap_or_default()).await?;
        pending.drain(..ready);
    }
    output.flush().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_complete_transfer_succeeds_wherever_it_is_split() {
        for (header, sent) in [("$9", b"REDIS0010".as_slice()), ("$EOF:mark", b"REDIS0010mark")] {
            for at in 0..sent.len() {
                let (first, second) = sent.split_at(at);
                let mut received = Vec::new();
                payload(header, first.chain(second), &mut received).await.unwrap();
                assert_eq!(received, b"REDIS0010");
                assert!(payload(header, first, Vec::new()).await.is_err());
            }
        }
    }
}
