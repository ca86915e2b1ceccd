//! An ordered map by volume id, with constant-time lookups and cheap clones.
//!
//! Planning looks up every volume at every server, and the replicated state is cloned for each commit. Ids are nearly consecutive, so
//! they index pages directly, and clones share the pages that have not changed.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::VolumeId;

const PAGES_PER_TABLE: u32 = 4096;

/// Values by volume id. It serialises like a `BTreeMap`.
#[derive(Clone)]
pub struct VolumeMap<T> {
    tables: Vec<Vec<Option<Page<T>>>>,
    len: usize,
}

/// The entries of 64 consecutive ids in order, and one bit for each id that has one.
#[derive(Clone)]
struct Page<T> {
    present: u64,
    entries: Arc<Vec<(VolumeId, T)>>,
}

impl<T> Page<T> {
    const fn position(&self, id: VolumeId) -> usize {
        (self.present & (bit(id) - 1)).count_ones() as usize
    }
}

const fn bit(id: VolumeId) -> u64 {
    1 << (id % u64::BITS)
}

const fn table_and_page(id: VolumeId) -> (usize, usize) {
    let page = id / u64::BITS;
    ((page / PAGES_PER_TABLE) as usize, (page % PAGES_PER_TABLE) as usize)
}

impl<T> VolumeMap<T> {
    /// An empty map.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            tables: Vec::new(),
            len: 0,
        }
    }

    /// The number of entries.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no entry.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The value of a volume.
    #[must_use]
    pub fn get(&self, id: &VolumeId) -> Option<&T> {
        let (table, page) = table_and_page(*id);
        let page = self
            .tables
            .get(table)?
            .get(page)?
            .as_ref()
            .filter(|page| page.present & bit(*id) != 0)?;
        page.entries.get(page.position(*id)).map(|(_, value)| value)
    }

    /// Whether a volume has an entry.
    #[must_use]
    pub fn contains_key(&self, id: &VolumeId) -> bool {
        self.get(id).is_some()
    }

    /// The entries by ascending id.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&VolumeId, &T)> + Clone {
        let pages = self.tables.iter().flatten().flatten();
        pages
            .flat_map(|page| page.entries.iter())
            .map(|(id, value)| (id, value))
    }

    /// The ids in ascending order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &VolumeId> + Clone {
        self.iter().map(|(id, _)| id)
    }

    /// The values by ascending id.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &T> + Clone {
        self.iter().map(|(_, value)| value)
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        *self = Self::new();
    }

    fn page_with(&mut self, id: VolumeId) -> Option<&mut Page<T>> {
        let (table, page) = table_and_page(id);
        self.tables
            .get_mut(table)?
            .get_mut(page)?
            .as_mut()
            .filter(|page| page.present & bit(id) != 0)
    }
}

impl<T: Clone> VolumeMap<T> {
    /// A mutable reference to the value of a volume.
    pub fn get_mut(&mut self, id: &VolumeId) -> Option<&mut T> {
        let page = self.page_with(*id)?;
        let position = page.position(*id);
        Arc::make_mut(&mut page.entries)
            .get_mut(position)
            .map(|(_, value)| value)
    }

    /// The value of a volume, which is created if there is none.
    pub fn get_or_insert_with(&mut self, id: VolumeId, create: impl FnOnce() -> T) -> &mut T {
        let (table, page) = table_and_page(id);
        let page = element_at(element_at(&mut self.tables, table), page).get_or_insert_with(|| Page {
            present: 0,
            entries: Arc::default(),
        });
        let position = page.position(id);
        let entries = Arc::make_mut(&mut page.entries);
        if page.present & bit(id) == 0 {
            entries.insert(position, (id, create()));
            page.present |= bit(id);
            self.len += 1;
        }
        &mut entries[position].1
    }

    /// Sets the value of a volume, and returns the previous one.
    pub fn insert(&mut self, id: VolumeId, value: T) -> Option<T> {
        if let Some(present) = self.get_mut(&id) {
            return Some(std::mem::replace(present, value));
        }
        self.get_or_insert_with(id, || value);
        None
    }

    /// Removes a volume, and returns its value.
    pub fn remove(&mut self, id: &VolumeId) -> Option<T> {
        let page = self.page_with(*id)?;
        let position = page.position(*id);
        page.present &= !bit(*id);
        let (_, value) = Arc::make_mut(&mut page.entries).remove(position);
        self.len -= 1;
        Some(value)
    }

    /// Keeps the entries for which `keep` is true.
    pub fn retain(&mut self, mut keep: impl FnMut(&VolumeId, &T) -> bool) {
        let dropped: Vec<VolumeId> = self
            .iter()
            .filter(|(id, value)| !keep(id, value))
            .map(|(id, _)| *id)
            .collect();
        for id in &dropped {
            self.remove(id);
        }
    }

    /// Mutable references to the values, by ascending id.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        let pages = self.tables.iter_mut().flatten().flatten();
        pages
            .flat_map(|page| Arc::make_mut(&mut page.entries).iter_mut())
            .map(|(_, value)| value)
    }
}

fn element_at<T: Default>(elements: &mut Vec<T>, index: usize) -> &mut T {
    if elements.len() <= index {
        elements.resize_with(index + 1, T::default);
    }
    &mut elements[index]
}

impl<T> Default for VolumeMap<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: PartialEq> PartialEq for VolumeMap<T> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len
            && self
                .iter()
                .zip(other.iter())
                .all(|(a, b)| std::ptr::eq(a.0, b.0) || a == b)
    }
}

impl<T: Eq> Eq for VolumeMap<T> {}

impl<T: fmt::Debug> fmt::Debug for VolumeMap<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<T> Index<&VolumeId> for VolumeMap<T> {
    type Output = T;

    #[expect(clippy::expect_used, reason = "indexing panics, as with other maps")]
    fn index(&self, id: &VolumeId) -> &T {
        self.get(id).expect("no such volume")
    }
}

impl<T: Clone> Extend<(VolumeId, T)> for VolumeMap<T> {
    fn extend<I: IntoIterator<Item = (VolumeId, T)>>(&mut self, entries: I) {
        for (id, value) in entries {
            self.insert(id, value);
        }
    }
}

impl<T: Clone> FromIterator<(VolumeId, T)> for VolumeMap<T> {
    fn from_iter<I: IntoIterator<Item = (VolumeId, T)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<T: Serialize> Serialize for VolumeMap<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(self.iter())
    }
}

impl<'de, T: Clone + Deserialize<'de>> Deserialize<'de> for VolumeMap<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Ok(BTreeMap::<VolumeId, T>::deserialize(from)?.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{any, prop_oneof, proptest};

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_btree_map(edits in vec((prop_oneof![0..130_u32, 262_140..262_150_u32], any::<Option<u8>>()), 0..60)) {
            let (mut map, mut expected) = (VolumeMap::new(), BTreeMap::new());
            for (id, value) in edits {
                let snapshot = map.clone();
                let (previous, expected_previous) = match value {
                    Some(value) => (map.insert(id, value), expected.insert(id, value)),
                    None => (map.remove(&id), expected.remove(&id)),
                };
                assert_eq!((previous, map.len()), (expected_previous, expected.len()));
                assert_eq!(snapshot.get(&id), previous.as_ref());
            }
            let text = serde_json::to_string(&map).unwrap();
            assert_eq!(text, serde_json::to_string(&expected).unwrap());
            assert_eq!(serde_json::from_str::<VolumeMap<u8>>(&text).unwrap(), map);
        }
    }
}
