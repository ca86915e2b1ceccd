//! Keeps the entries with the highest ids from a stream of any length. A volume's large `.idx` file is read once for
//! each such window.

use quorate_model::seaweedfs::ObjectId;

use crate::index::Entry;

#[derive(Debug)]
pub(crate) struct Window {
    /// After [`Window::finish`], one entry per object, in order of id.
    pub(crate) entries: Vec<Entry>,
    /// Objects with a lower id were dropped. It is 0 if all fitted.
    pub(crate) lowest: ObjectId,
    capacity: usize,
}

impl Window {
    /// Holds up to `capacity` entries, which must be at least 2, and keeps at least three quarters of that number.
    pub(crate) const fn new(capacity: usize) -> Self {
        Self {
            entries: Vec::new(),
            lowest: 0,
            capacity,
        }
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        if entry.object < self.lowest {
            return;
        }
        self.entries.push(entry);
        if self.entries.len() < self.capacity {
            return;
        }
        self.merge();
        let surplus = self.entries.len().saturating_sub(self.capacity * 3 / 4);
        if let Some(dropped) = self.entries.drain(..surplus).next_back() {
            self.lowest = dropped.object + 1;
        }
    }

    pub(crate) fn finish(mut self) -> Self {
        self.merge();
        self
    }

    fn merge(&mut self) {
        // The sort is stable, so an object's entries keep their order.
        self.entries.sort_by_key(|entry| entry.object);
        self.entries.dedup_by(|later, kept| {
            let is_same = later.object == kept.object;
            if is_same {
                kept.merge(*later);
            }
            is_same
        });
    }
}
