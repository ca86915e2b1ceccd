//! The boundary between the keys that a listing has dealt with and the rest.

/// Sorts after the characters of nearly all names. Stores with a three-byte character set accept it, unlike `char::MAX`.
const HIGH: char = '\u{FFFD}';

/// The lower bound of the keys that remain to be listed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Bound {
    /// This key and all greater ones.
    From(String),
    /// The greater keys.
    After(String),
    /// The greater keys that do not begin with this prefix.
    Past(String),
}

impl Bound {
    pub(super) fn key(&self) -> &str {
        let (Self::From(key) | Self::After(key) | Self::Past(key)) = self;
        key
    }

    pub(super) fn excludes(&self, key: &str) -> bool {
        match self {
            Self::From(first) => key < first.as_str(),
            Self::After(last) => key <= last.as_str(),
            Self::Past(prefix) => key < prefix.as_str() || key.starts_with(prefix),
        }
    }

    /// Whether it excludes every key that begins with `prefix`.
    pub(super) fn excludes_all(&self, prefix: &str) -> bool {
        let is_before = prefix < self.key() && !self.key().starts_with(prefix);
        is_before || matches!(self, Self::Past(skipped) if prefix.starts_with(skipped))
    }

    /// A name in `directory` up to which the files can be skipped. Subdirectories up to it can still matter: see
    /// [`Self::skipped_directories`].
    pub(super) fn seek(&self, directory: &str) -> Option<String> {
        let rest = self.key().strip_prefix(directory)?;
        if let Some((name, _)) = rest.split_once('/') {
            return Some(format!("{name}/"));
        }
        let last = rest.chars().next_back()?;
        if matches!(self, Self::Past(_)) {
            return Some(format!("{rest}{HIGH}"));
        }
        // A filer begins after the name that it is given, and the bound's own name may be a directory.
        let mut name = rest.strip_suffix(last)?.to_owned();
        if let Some(lower) = ('\0'..last).next_back() {
            name.extend([lower, HIGH]);
        }
        Some(name).filter(|name| !name.is_empty())
    }

    /// The names in `directory` that sort before the bound, while the keys below them do not. For `net-large`, that is
    /// `net`, because a hyphen sorts before a slash.
    pub(super) fn skipped_directories<'a>(&'a self, directory: &'a str) -> impl Iterator<Item = &'a str> {
        let rest = self.key().strip_prefix(directory).unwrap_or_default();
        let names = rest
            .match_indices(|next| next <= '/')
            .filter_map(|(at, _)| rest.get(..at));
        names
            .take_while(|name| !name.contains('/'))
            .filter(move |name| !name.is_empty() && !self.excludes_all(&format!("{directory}{name}/")))
    }
}
