//! A small Redis client: commands and replies are text.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use anyhow::{Context as _, Result, ensure};

use super::{WAIT_MAX, until};

/// One connection, RESP2.
#[derive(Debug)]
pub struct Connection(BufReader<TcpStream>);

impl Connection {
    /// Connects.
    ///
    /// # Errors
    /// If nothing listens at `address`.
    pub fn open(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address).with_context(|| format!("connecting to {address}"))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(WAIT_MAX))?;
        stream.set_write_timeout(Some(WAIT_MAX))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Sends commands in one piece. Spaces separate their words.
    ///
    /// # Errors
    /// If the connection is closed.
    pub fn send(&mut self, commands: &[&str]) -> Result<()> {
        let mut packed = String::new();
        for command in commands {
            packed += &format!("*{}\r\n", command.split(' ').count());
            packed.extend(command.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())));
        }
        Ok(self.0.get_mut().write_all(packed.as_bytes())?)
    }

    /// The next reply. An error begins with `-`, nil is `nil`, and spaces separate the elements of a list.
    ///
    /// # Errors
    /// If the connection is closed or stays silent.
    pub fn reply(&mut self) -> Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let line = line.trim_end();
        Ok(match line.split_at_checked(1).context("the connection is closed")? {
            ("$" | "*", "-1") => "nil".to_owned(),
            ("$", length) => {
                let length: usize = length.parse()?;
                let mut value = vec![0; length + 2];
                self.0.read_exact(&mut value)?;
                value.truncate(length);
                String::from_utf8_lossy(&value).into_owned()
            }
            ("*", count) => {
                let elements: Result<Vec<String>> = (0..count.parse::<usize>()?).map(|_| self.reply()).collect();
                elements?.join(" ")
            }
            ("-", _) => line.to_owned(),
            (_, text) => text.to_owned(),
        })
    }

    /// Sends one command and waits for its reply.
    ///
    /// # Errors
    /// If none comes.
    pub fn call(&mut self, command: &str) -> Result<String> {
        self.send(&[command])?;
        self.reply().with_context(|| format!("after `{command:.80}`"))
    }

    /// Sends one command, whose reply must be `expected`.
    ///
    /// # Errors
    /// If it is another one.
    pub fn must(&mut self, command: &str, expected: &str) -> Result<()> {
        let found = self.call(command)?;
        ensure!(
            found == expected,
            "`{command:.80}`: `{found:.200}`, not `{expected:.200}`"
        );
        Ok(())
    }

    /// Sends one command, whose reply must be an error that begins with `code`.
    ///
    /// # Errors
    /// If it is something else.
    pub fn must_fail(&mut self, command: &str, code: &str) -> Result<()> {
        let found = self.call(command)?;
        let fails = found.strip_prefix('-').is_some_and(|error| error.starts_with(code));
        ensure!(fails, "`{command:.80}`: `{found:.200}`, not the error {code}");
        Ok(())
    }

    /// One field of the reply to `INFO` or `CLUSTER INFO`.
    ///
    /// # Errors
    /// If it has none of that name.
    pub fn field(&mut self, command: &str, name: &str) -> Result<String> {
        let reply = self.call(command)?;
        let value = reply
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        Ok(value
            .with_context(|| format!("`{command}` has no `{name}`"))?
            .to_owned())
    }

    /// Ids of a server's connections whose line of `CLIENT LIST` is `wanted`.
    ///
    /// # Errors
    /// If it does not answer.
    pub fn clients(&mut self, wanted: impl Fn(&str) -> bool) -> Result<BTreeSet<String>> {
        let list = self.call("CLIENT LIST")?;
        let ids = list
            .lines()
            .filter(|line| wanted(line))
            .filter_map(|line| line.split(' ').next());
        Ok(ids.map(str::to_owned).collect())
    }

    /// Ids of the connections that a router's clients share, once one is idle: the router sends `PING` on those.
    ///
    /// # Errors
    /// If there is none.
    pub fn shared_connections(&mut self) -> Result<BTreeSet<String>> {
        let mut ids = BTreeSet::new();
        until("a shared connection", || {
            ids = self.clients(|line| line.contains(" cmd=ping "))?;
            Ok(!ids.is_empty())
        })?;
        Ok(ids)
    }
}
