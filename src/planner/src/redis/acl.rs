//! Replication of ACL users between agents: for each user the latest change wins, deletions included.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorate_model::UnixMillis;

/// The number of deletions that are remembered. A node that missed more than this can bring a deleted user back.
const TOMBSTONES_MAX: usize = 1024;
/// The version of a change that is persisted but not replicated.
const LOCAL: u64 = 0;

/// The rules of each user, as a server lists them.
pub type UserRules = BTreeMap<String, String>;
/// The version and the rules of each user that was changed at run time. A deleted user has no rules.
pub type UserChanges = BTreeMap<String, (u64, Option<String>)>;

/// One agent's record of ACL changes, for one run of its server.
#[derive(Clone, Default)]
pub struct AclState {
    changes: UserChanges,
    /// The users that the server listed last.
    listed: Option<UserRules>,
    /// Users whose recorded change the server does not have yet.
    pending: BTreeSet<String>,
    /// Users whose definition in the configuration is newer than their recorded change, with the time of the edit.
    edited: BTreeMap<String, UnixMillis>,
}

impl fmt::Debug for AclState {
    // Rules contain password hashes.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AclState")
            .field("pending", &self.pending)
            .finish_non_exhaustive()
    }
}

/// The words of a user's rules, with each run of single commands sorted. Redis 7.0 lists such a run in the order of a hash table,
/// which differs between processes. Categories keep their place, because they override the commands before them.
fn in_fixed_order(rules: &str) -> Vec<&str> {
    let is_command = |word: &str| word.strip_prefix(['+', '-']).is_some_and(|name| !name.starts_with('@'));
    let mut words = Vec::new();
    for word in rules.split(' ') {
        // A parenthesis ends a selector.
        match word.strip_suffix(')') {
            Some(last) => words.extend([last, ")"]),
            None => words.push(word),
        }
    }
    for run in words.chunk_by_mut(|one, next| is_command(one) && is_command(next)) {
        run.sort_unstable();
    }
    words
}

impl AclState {
    /// The state for a starting server. `edited_at` returns when a user's definition was edited, if that was since the previous start.
    pub fn new(changes: UserChanges, edited_at: impl Fn(&str) -> Option<UnixMillis>) -> Self {
        let edited = changes
            .iter()
            .filter_map(|(name, (version, _))| Some((name.clone(), edited_at(name).filter(|at| at.0 > *version)?)));
        Self {
            edited: edited.collect(),
            pending: changes.keys().cloned().collect(),
            listed: None,
            changes,
        }
    }

    /// The changes that must be persisted.
    #[must_use]
    pub const fn changes(&self) -> &UserChanges {
        &self.changes
    }

    /// Records the changes that clients made since the previous list. The first list is the server's configuration.
    pub fn observe(&mut self, listed: UserRules, now: UnixMillis) {
        let mut changed = std::mem::take(&mut self.edited);
        if let Some(before) = &self.listed {
            let names = before
                .keys()
                .chain(listed.keys())
                .filter(|name| before.get(*name) != listed.get(*name));
            changed.extend(names.map(|name| (name.clone(), now)));
        }
        for (name, at) in changed {
            let rules = listed.get(&name).cloned();
            self.pending.remove(&name);
            let version = match self.changes.get(&name) {
                Some((_, recorded)) if *recorded == rules => continue,
                // The version must exceed the one it replaces, even if this clock is behind.
                Some((version, _)) => at.0.max(version.saturating_add(1)),
                None => at.0,
            };
            self.changes.insert(name, (version, rules));
        }
        self.listed = Some(listed);
        self.prune();
    }

    /// For a server outside any cluster: its changes must not override the users of a cluster that it joins.
    pub fn keep_local(&mut self) {
        self.changes.values_mut().for_each(|(version, _)| *version = LOCAL);
    }

    /// Whether another server lists different users or rules.
    #[must_use]
    pub fn differs_from(&self, listed: &UserRules) -> bool {
        self.listed.as_ref().is_none_or(|own| {
            !own.keys().eq(listed.keys())
                || !own
                    .values()
                    .map(|it| in_fixed_order(it))
                    .eq(listed.values().map(|it| in_fixed_order(it)))
        })
    }

    /// Adopts the newer changes of another node. `listed` must have been read after `versions`.
    pub fn merge(&mut self, versions: &BTreeMap<String, u64>, listed: &UserRules) {
        for (name, version) in versions {
            let own = self.changes.get(name);
            if *version > own.map_or(LOCAL, |(version, _)| *version) {
                self.changes.insert(name.clone(), (*version, listed.get(name).cloned()));
                self.pending.insert(name.clone());
            }
        }
        self.prune();
    }

    /// The users to replace or delete on the server.
    pub fn pending(&mut self) -> Vec<(String, Option<String>)> {
        let Some(listed) = &self.listed else { return Vec::new() };
        let wanted = |name: &String| self.changes.get(name).map(|(_, rules)| rules.as_ref());
        self.pending
            .retain(|name| wanted(name).is_some_and(|rules| rules != listed.get(name)));
        self.pending
            .iter()
            .map(|name| (name.clone(), wanted(name).flatten().cloned()))
            .collect()
    }

    /// The server has accepted a pending change and now lists `rules`, which another version of Redis may word differently.
    pub fn applied(&mut self, name: &str, rules: Option<String>) {
        self.pending.remove(name);
        let listed = self.listed.get_or_insert_default();
        listed.remove(name);
        listed.extend(rules.map(|rules| (name.to_owned(), rules)));
    }

    /// The versions to publish. Other agents read the rules from the server, so pending changes are left out.
    #[must_use]
    pub fn versions(&self) -> BTreeMap<String, u64> {
        let applied = self.changes.iter().filter(|(name, _)| !self.pending.contains(*name));
        applied.map(|(name, (version, _))| (name.clone(), *version)).collect()
    }

    fn prune(&mut self) {
        let deleted = self
            .changes
            .iter()
            .filter(|(name, (_, rules))| rules.is_none() && !self.pending.contains(*name));
        let deleted: BTreeSet<(u64, String)> = deleted.map(|(name, (version, _))| (*version, name.clone())).collect();
        for (_, name) in deleted.iter().rev().skip(TOMBSTONES_MAX) {
            self.changes.remove(name);
        }
    }
}
