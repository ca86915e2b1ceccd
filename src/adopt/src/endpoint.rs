//! The address of a server, and a login there.

use std::fmt;
use std::str::FromStr;

use mysql_async::OptsBuilder;
use quorate_copy::Session;

use crate::error::Result;

/// Where a server listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    /// A host and port.
    Tcp(String, u16),
    /// The absolute path of a Unix socket.
    Socket(String),
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.starts_with('/') {
            return Ok(Self::Socket(text.to_owned()));
        }
        let (host, port) = text
            .rsplit_once(':')
            .filter(|_| !text.ends_with(']'))
            .unwrap_or((text, "3306"));
        let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let host = bracketed.or_else(|| Some(host).filter(|host| !host.contains([':', '@', '/', ' '])));
        match (host, port.parse::<u16>()) {
            (Some(host), Ok(port @ 1..)) if !host.is_empty() => Ok(Self::Tcp(host.to_owned(), port)),
            _ => Err("expected HOST:PORT, [IPv6]:PORT or the absolute path of a socket".to_owned()),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(host, port) if host.contains(':') => write!(f, "[{host}]:{port}"),
            Self::Tcp(host, port) => write!(f, "{host}:{port}"),
            Self::Socket(path) => f.write_str(path),
        }
    }
}

/// A server and an account on it.
#[derive(Clone)]
pub struct Endpoint {
    /// Where the server listens.
    pub address: Address,
    /// The user name.
    pub user: String,
    /// Its password, which `Debug` omits.
    pub password: String,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.user, self.address)
    }
}

impl Endpoint {
    /// `role` names the server in messages.
    pub(crate) async fn open(&self, role: &str) -> Result<Session> {
        let options = OptsBuilder::default().user(Some(&self.user)).pass(Some(&self.password));
        let options = match &self.address {
            Address::Tcp(host, port) => options.ip_or_hostname(host).tcp_port(*port),
            Address::Socket(path) => options.socket(Some(path)),
        };
        Ok(Session::open(options, format!("{role} {}", self.address)).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed_or_rejected() {
        for (text, parsed) in [
            ("db", "db:3306"),
            ("db:1", "db:1"),
            ("[::1]", "[::1]:3306"),
            ("/run/a:b", "/run/a:b"),
        ] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), parsed);
        }
        for text in ["", ":1", "db:", "db:0", "db:70000", "::1", "mysql://db:1", "root@db"] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}
