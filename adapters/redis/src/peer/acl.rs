//! Reads and writes ACL users, and the versions that agents publish for them.
//!
//! Names and rules are arbitrary bytes. They are held as strings with one character per byte.

use std::collections::BTreeMap;

use quorate_model::redis::NodeId;
use redis::cmd;

use super::Peer;
use crate::NodeQueryError;

/// An agent's connection is named with this prefix and `HEXNAME:VERSION,` for each user. The name has no rules or password hashes.
const VERSIONS_PREFIX: &str = "quorate-users-";
/// The first entry of that name, with the number of polls that the agent has completed on the connection.
const POLLS_PREFIX: &str = "polls:";
/// A default, which Redis 7.0 lists only after `reset`.
const IMPLIED_RULE: &str = "sanitize-payload";

impl Peer {
    /// Its node ID.
    ///
    /// # Errors
    /// If it does not answer, or refuses.
    pub async fn id(&mut self) -> Result<NodeId, NodeQueryError> {
        let id: String = cmd("CLUSTER").arg("MYID").query_async(&mut self.connection).await?;
        Ok(NodeId::new(id))
    }

    /// The rules of each user, except `default` and the account of this connection: replicating those could lock the agent out.
    ///
    /// # Errors
    /// If it does not answer, or refuses.
    pub async fn user_rules(&mut self) -> Result<BTreeMap<String, String>, NodeQueryError> {
        let lines: Vec<Vec<u8>> = cmd("ACL").arg("LIST").query_async(&mut self.connection).await?;
        let user = |line: &Vec<u8>| {
            let line = text(line);
            let mut words = line.split(' ').skip(1);
            let name = words.next().filter(|name| !self.is_reserved(name))?;
            let rules: Vec<&str> = words.filter(|word| *word != IMPLIED_RULE).collect();
            Some((name.to_owned(), rules.join(" ")))
        };
        Ok(lines.iter().filter_map(user).collect())
    }

    /// Replaces a user's rules atomically, or deletes the user. The two users that [`Peer::user_rules`] omits are left alone.
    ///
    /// # Errors
    /// If it does not answer, or refuses.
    pub async fn replace_user(&mut self, name: &str, rules: Option<&str>) -> Result<(), NodeQueryError> {
        if self.is_reserved(name) {
            return Ok(());
        }
        let mut command = cmd("ACL");
        match rules {
            Some(rules) => command
                .arg("SETUSER")
                .arg(bytes(name))
                .arg("reset")
                .arg(rules.split(' ').map(bytes).collect::<Vec<_>>()),
            None => command.arg("DELUSER").arg(bytes(name)),
        };
        Ok(command.exec_async(&mut self.connection).await?)
    }

    /// Publishes the versions of this server's users and the number of completed polls, for as long as the connection lasts.
    ///
    /// # Errors
    /// If it does not answer, or refuses.
    pub async fn publish_user_versions(
        &mut self,
        versions: &BTreeMap<String, u64>,
        polls: u64,
    ) -> Result<(), NodeQueryError> {
        self.connection.forbid_reuse();
        let mut name = format!("{VERSIONS_PREFIX}{POLLS_PREFIX}{polls},");
        for (user, version) in versions {
            name.extend(bytes(user).iter().map(|byte| format!("{byte:02x}")));
            name += &format!(":{version},");
        }
        Ok(cmd("CLIENT")
            .arg("SETNAME")
            .arg(name)
            .exec_async(&mut self.connection)
            .await?)
    }

    /// The versions that this server's agent publishes. Any client can name its connection, so other accounts are ignored.
    ///
    /// # Errors
    /// If it does not answer, or refuses.
    pub async fn user_versions(&mut self) -> Result<BTreeMap<String, u64>, NodeQueryError> {
        let clients: Vec<u8> = cmd("CLIENT").arg("LIST").query_async(&mut self.connection).await?;
        Ok(versions(&String::from_utf8_lossy(&clients), &self.user))
    }

    /// How often this server's agent has recorded its users. None without such an agent.
    ///
    /// # Errors
    /// If it does not answer, or refuses.
    pub async fn user_polls(&mut self) -> Result<Option<u64>, NodeQueryError> {
        let clients: Vec<u8> = cmd("CLIENT").arg("LIST").query_async(&mut self.connection).await?;
        Ok(polls(&String::from_utf8_lossy(&clients)))
    }

    fn is_reserved(&self, name: &str) -> bool {
        name == "default" || bytes(name) == self.user.as_bytes()
    }
}

fn versions(clients: &str, account: &str) -> BTreeMap<String, u64> {
    let own = clients.lines().filter(|line| {
        line.split(' ')
            .any(|field| field.strip_prefix("user=") == Some(account))
    });
    let lists = own
        .flat_map(|line| line.split(' '))
        .filter_map(|field| field.strip_prefix("name=")?.strip_prefix(VERSIONS_PREFIX));
    let entry = |entry: &str| {
        let (hex, version) = entry.split_once(':')?;
        let byte = |at: usize| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok().map(char::from);
        Some((
            (0..hex.len()).step_by(2).map(byte).collect::<Option<String>>()?,
            version.parse().ok()?,
        ))
    };
    lists.flat_map(|list| list.split(',')).filter_map(entry).collect()
}

/// The published poll count. With several such connections the lowest counts, so that another client cannot shorten a
/// wait.
fn polls(clients: &str) -> Option<u64> {
    let count = |field: &str| {
        let entries = field.strip_prefix("name=")?.strip_prefix(VERSIONS_PREFIX)?;
        entries.strip_prefix(POLLS_PREFIX)?.split(',').next()?.parse().ok()
    };
    clients.split_ascii_whitespace().filter_map(count).min()
}

pub(crate) fn text(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

pub(crate) fn bytes(text: &str) -> Vec<u8> {
    text.chars().flat_map(u8::try_from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_count_only_from_the_agents_account() {
        let clients =
            "id=1 name=quorate-users-613a:7,6:1,zz:1,62:x, user=agent\nid=2 name=quorate-users-613a:9, user=shop\n";
        assert_eq!(versions(clients, "agent"), [("a:".to_owned(), 7)].into());
    }

    #[test]
    fn the_poll_count_is_no_user() {
        let clients = "id=1 name=quorate-users-polls:4,61:7, user=agent\nid=2 name=quorate-users-polls:99, user=shop\n";
        assert_eq!(versions(clients, "agent"), [("a".to_owned(), 7)].into());
        assert_eq!(polls(clients), Some(4));
        assert_eq!(polls("id=1 name=quorate-users-61:7, user=agent\n"), None);
    }
}
