//! The initial handshake packet (greeting) that a server sends.

use quorate_api::login::native::Scramble;

use super::fields::{Fields, put_nul};
use super::flags::LONG_PASSWORD;

/// A greeting of protocol 10.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServerGreeting {
    /// As servers write it, for example `5.5.5-10.11.19-MariaDB-log`.
    pub(crate) version: String,
    pub(crate) connection_id: u32,
    pub(crate) scramble: Scramble,
    /// MariaDB's extended flags are in the upper half.
    pub(crate) capabilities: u64,
    pub(crate) collation: u8,
    pub(crate) status: u16,
    pub(crate) plugin: String,
}

impl ServerGreeting {
    /// Parses a greeting. Only servers with pluggable authentication are supported.
    pub(crate) fn parse(packet: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(packet);
        if fields.u8()? != 10 {
            return None;
        }
        let version = String::from_utf8_lossy(fields.nul_terminated()?).into_owned();
        let connection_id = fields.u32()?;
        let first: [u8; 8] = fields.array()?;
        fields.u8()?;
        let low = fields.u16()?;
        let collation = fields.u8()?;
        let status = fields.u16()?;
        let high = fields.u16()?;
        let scramble_len = usize::from(fields.u8()?);
        fields.take(6)?;
        let extended = fields.u32()?;
        let second = fields.take(scramble_len.saturating_sub(8).max(13))?;
        let mut scramble = [0; 20];
        let halves = first.iter().chain(second);
        for (to, from) in scramble.iter_mut().zip(halves) {
            *to = *from;
        }
        let plugin = String::from_utf8_lossy(fields.nul_or_rest()).into_owned();
        let capabilities = u64::from(low) | u64::from(high) << 16;
        let extended = if capabilities & LONG_PASSWORD == 0 { extended } else { 0 };
        Some(Self {
            version,
            connection_id,
            scramble,
            capabilities: capabilities | u64::from(extended) << 32,
            collation,
            status,
            plugin,
        })
    }

    /// The packet's payload.
    pub(crate) fn packet(&self) -> Vec<u8> {
        let (first, second) = self.scramble.split_at(8);
        let bits = self.capabilities.to_le_bytes();
        let [low, high, extended_low, extended_high] = *bits.as_chunks::<2>().0 else {
            return Vec::new();
        };
        let mut packet = vec![10];
        put_nul(&mut packet, self.version.as_bytes());
        packet.extend_from_slice(&self.connection_id.to_le_bytes());
        packet.extend_from_slice(first);
        packet.push(0);
        packet.extend_from_slice(&low);
        packet.push(self.collation);
        packet.extend_from_slice(&self.status.to_le_bytes());
        packet.extend_from_slice(&high);
        // The scramble's length including its NUL, then six reserved bytes.
        packet.extend_from_slice(&[21, 0, 0, 0, 0, 0, 0]);
        packet.extend_from_slice(&extended_low);
        packet.extend_from_slice(&extended_high);
        packet.extend_from_slice(second);
        packet.push(0);
        put_nul(&mut packet, self.plugin.as_bytes());
        packet
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn hello() -> ServerGreeting {
        ServerGreeting {
            version: "5.5.5-10.11.19-MariaDB-log".to_owned(),
            connection_id: 7,
            scramble: *b"abcdefghijklmnopqrst",
            capabilities: 0x1c_81ff_f7fe,
            collation: 45,
            status: 2,
            plugin: "mysql_native_password".to_owned(),
        }
    }

    #[test]
    fn encoding_and_decoding_round_trip() {
        assert_eq!(ServerGreeting::parse(&hello().packet()), Some(hello()));
    }

    #[test]
    fn bits_of_mariadb_are_not_read_from_others() {
        let mut mysql = hello();
        mysql.capabilities |= LONG_PASSWORD;
        let read = ServerGreeting::parse(&mysql.packet()).unwrap();
        assert_eq!(read.capabilities, mysql.capabilities & u64::from(u32::MAX));
    }

    proptest! {
        #[test]
        fn no_packet_panics(mut packet: Vec<u8>, cut in 0_usize..100, at in 0_usize..100, byte: u8) {
            let _ = ServerGreeting::parse(&packet);
            packet = hello().packet();
            packet.truncate(cut);
            if let Some(to) = packet.get_mut(at) {
                *to = byte;
            }
            let _ = ServerGreeting::parse(&packet);
        }
    }
}
