//! The frames of a rebuild, from the donor to the recipient: data chunks and JSON control messages.
//!
//! ```text
//! u32 uncompressed length │ u32 length │ bytes       if the first length is 0, the bytes are JSON
//! ```

use std::io;

use quorate_model::mariadb::GtidSet;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::pack::{COMPRESSED_CHUNK_MAX, Chunk};

/// A control message from the donor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Control {
    /// The first message: the estimated size. The copy starts when the recipient replies with one byte.
    Size { bytes: u64 },
    /// A keep-alive.
    #[serde(rename = "alive")]
    KeepAlive,
    /// The last message of a complete copy, with its binlog state.
    End { state: GtidSet },
    /// The last message of a failed copy.
    Failed { why: String },
}

/// One message.
#[derive(Debug)]
pub(super) enum Message {
    Data(Chunk),
    Control(Control),
}

pub(super) async fn send_control(to: &mut (impl AsyncWrite + Unpin), message: &Control) -> io::Result<()> {
    let text = serde_json::to_vec(message)?;
    write(to, 0, &text).await
}

pub(super) async fn send(to: &mut (impl AsyncWrite + Unpin), chunk: &Chunk) -> io::Result<()> {
    write(to, chunk.len, &chunk.bytes).await
}

async fn write(to: &mut (impl AsyncWrite + Unpin), uncompressed_len: u32, bytes: &[u8]) -> io::Result<()> {
    let len = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    let mut header = [0; 8];
    header[..4].copy_from_slice(&uncompressed_len.to_be_bytes());
    header[4..].copy_from_slice(&len.to_be_bytes());
    to.write_all(&header).await?;
    to.write_all(bytes).await?;
    to.flush().await
}

/// The next message. Not cancel-safe.
pub(super) async fn receive(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Message> {
    let uncompressed_len = from.read_u32().await?;
    let len = usize::try_from(from.read_u32().await?).unwrap_or(usize::MAX);
    if len > COMPRESSED_CHUNK_MAX {
        return Err(io::Error::other(format!(
            "a message of {len} bytes; is the other agent of another version?"
        )));
    }
    let mut bytes = vec![0; len];
    from.read_exact(&mut bytes).await?;
    if uncompressed_len == 0 {
        return Ok(Message::Control(serde_json::from_slice(&bytes)?));
    }
    Ok(Message::Data(Chunk {
        len: uncompressed_len,
        bytes,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn messages_round_trip_and_garbage_is_refused() {
        let (mut a, mut b) = tokio::io::duplex(256);
        let end = Control::End {
            state: "0-1-5".parse().unwrap(),
        };
        send_control(&mut a, &end).await.unwrap();
        assert!(matches!(receive(&mut b).await.unwrap(), Message::Control(message) if message == end));
        a.write_all(&[0, 0, 0, 1, 255, 255, 255, 255]).await.unwrap();
        assert!(receive(&mut b).await.is_err());
    }
}
