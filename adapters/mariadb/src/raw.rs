//! A minimal MySQL client for commands whose reply is a stream, which the driver does not support.

use std::io;
use std::path::Path;

use sha1::{Digest as _, Sha1};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::UnixStream;

use crate::secrets::Account;

/// CLIENT_MYSQL (no MariaDB capability bits follow), CLIENT_PROTOCOL_41, CLIENT_SECURE_CONNECTION and
/// CLIENT_PLUGIN_AUTH.
const CAPABILITIES: u32 = 0x0000_0001 | 0x0000_0200 | 0x0000_8000 | 0x0008_0000;
/// utf8mb4_general_ci.
const COLLATION: u8 = 45;
/// The largest packet accepted before the command is sent.
const PACKET_MAX: usize = 64 * 1024;
const COM_QUERY: u8 = 0x03;
const METHOD: &[u8] = b"mysql_native_password\0";

/// A connection after its login.
#[derive(Debug)]
pub struct RawConnection<S = UnixStream>(S);

impl RawConnection {
    /// Logs in over the server's socket. Supports only `mysql_native_password`, which all of Quorate's own accounts
    /// use.
    ///
    /// # Errors
    /// If the server is not listening or refuses the login.
    pub async fn log_in(socket: &Path, account: &Account) -> io::Result<Self> {
        Self::log_in_on(
            UnixStream::connect(socket).await?,
            &account.user,
            account.password.reveal(),
        )
        .await
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> RawConnection<S> {
    /// Logs in with `mysql_native_password` on a new connection.
    ///
    /// # Errors
    /// The server refuses, or the connection breaks.
    pub async fn log_in_on(mut stream: S, user: &str, password: &str) -> io::Result<Self> {
        let greeting = read(&mut stream).await?;
        let scramble = greeting_scramble(&greeting.payload).ok_or_else(|| unexpected(&greeting.payload))?;
        write(&mut stream, greeting.next, &login(user, password, &scramble)).await?;
        let mut answer = read(&mut stream).await?;
        // An authentication switch request: the server's default plugin differs, so it asks again with a new scramble.
        if let Some(scramble) = auth_switch_scramble(&answer.payload) {
            let proof = auth_response(password, &scramble);
            write(&mut stream, answer.next, &proof).await?;
            answer = read(&mut stream).await?;
        }
        expect_ok(&answer.payload)?;
        Ok(Self(stream))
    }

    /// Runs `sql`, which must return no rows, then sends `command`. Returns the stream, positioned at the command's
    /// reply.
    ///
    /// # Errors
    /// If the statement fails or the connection breaks.
    pub async fn send_command(self, sql: &str, command: &[u8]) -> io::Result<S> {
        let Self(mut stream) = self;
        write(&mut stream, 0, &[&[COM_QUERY], sql.as_bytes()].concat()).await?;
        expect_ok(&read(&mut stream).await?.payload)?;
        write(&mut stream, 0, command).await?;
        Ok(stream)
    }
}

struct Packet {
    payload: Vec<u8>,
    /// The sequence number of the next packet.
    next: u8,
}

async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Packet> {
    let mut header = [0; 4];
    stream.read_exact(&mut header).await?;
    let [a, b, c, number] = header;
    let len = u32::from_le_bytes([a, b, c, 0]) as usize;
    if len > PACKET_MAX {
        return Err(io::Error::other("the server's answer is too long"));
    }
    let mut payload = vec![0; len];
    stream.read_exact(&mut payload).await?;
    Ok(Packet {
        payload,
        next: number.wrapping_add(1),
    })
}

async fn write(stream: &mut (impl AsyncWrite + Unpin), number: u8, payload: &[u8]) -> io::Result<()> {
    let [a, b, c, ..] = payload.len().to_le_bytes();
    stream.write_all(&[&[a, b, c, number], payload].concat()).await
}

/// Extracts the scramble from a greeting: version, connection ID, 8 scramble bytes, a filler, 18 other bytes, 12
/// scramble bytes.
fn greeting_scramble(greeting: &[u8]) -> Option<[u8; 20]> {
    let (10, rest) = greeting.split_first()? else {
        return None;
    };
    let version = rest.iter().position(|byte| *byte == 0)?;
    let first = rest.get(version + 5..version + 13)?;
    let second = rest.get(version + 32..version + 44)?;
    [first, second].concat().try_into().ok()
}

fn auth_switch_scramble(answer: &[u8]) -> Option<[u8; 20]> {
    let scramble = answer.strip_prefix(&[0xfe])?.strip_prefix(METHOD)?;
    scramble.first_chunk().copied()
}

fn login(user: &str, password: &str, scramble: &[u8; 20]) -> Vec<u8> {
    let mut login = CAPABILITIES.to_le_bytes().to_vec();
    login.extend((1_u32 << 24).to_le_bytes());
    login.push(COLLATION);
    login.extend([0; 23]);
    login.extend(user.as_bytes());
    login.extend([0, 20]);
    login.extend(auth_response(password, scramble));
    login.extend(METHOD);
    login
}

/// The `mysql_native_password` response: SHA1(password) XOR SHA1(scramble + SHA1(SHA1(password))).
fn auth_response(password: &str, scramble: &[u8; 20]) -> [u8; 20] {
    let hash = Sha1::digest(password);
    let mask = Sha1::new()
        .chain_update(scramble)
        .chain_update(Sha1::digest(hash))
        .finalize();
    let mut auth_response = [0; 20];
    for (byte, (hash, mask)) in auth_response.iter_mut().zip(hash.iter().zip(mask)) {
        *byte = hash ^ mask;
    }
    auth_response
}

fn expect_ok(answer: &[u8]) -> io::Result<()> {
    if answer.first() == Some(&0) {
        return Ok(());
    }
    Err(unexpected(answer))
}

/// Converts an unexpected reply to an error, with the SQLSTATE and message if it is an ERR packet.
fn unexpected(answer: &[u8]) -> io::Error {
    let text = answer.strip_prefix(&[0xff]).and_then(|error| error.get(2..));
    io::Error::other(match text {
        Some(text) => format!("the server refuses: {}", String::from_utf8_lossy(text)),
        None => "unexpected reply from the server".to_owned(),
    })
}
