//! Counts the rows of a row event and reads the first row's integers. An event carries no row count, so every value has
//! to be scanned.

use quorate_binlog::Fields;
use quorate_binlog::rows::Change;

use super::event::Table;

/// The encoded size of each column of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Layout(Vec<Size>);

/// The encoded size of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Size {
    /// An integer of this many bytes.
    Integer(u8),
    /// This many bytes.
    Fixed(u16),
    /// A length prefix of this many bytes, followed by the data.
    LengthPrefixed(u8),
}

/// A row's integers by column; `None` for a NULL, another type, or a column that is not in the image.
pub(super) type Integers = Vec<Option<i64>>;

/// The summary of one row event.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RowSummary {
    /// The number of rows; an update's two images count as one.
    pub(super) rows: u64,
    /// The first row; for an update, its after image.
    pub(super) first: Option<Integers>,
}

impl Layout {
    /// The table's layout; `None` if a column type is unknown.
    pub(super) fn of(table: &Table<'_>) -> Option<Self> {
        let mut metadata = Fields(table.metadata);
        table
            .types
            .iter()
            .map(|kind| size(*kind, &mut metadata))
            .collect::<Option<_>>()
            .map(Self)
    }

    /// Scans all row images of an event; `None` if they do not match the layout.
    pub(super) fn scan(&self, images: &[u8], change: Change) -> Option<RowSummary> {
        let mut fields = Fields(images);
        let columns = usize::try_from(fields.lenenc().ok()?).ok()?;
        if columns != self.0.len() {
            return None;
        }
        let before = bitmap(&mut fields, columns)?;
        let after = if change == Change::Update {
            bitmap(&mut fields, columns)?
        } else {
            before
        };
        let mut summary = RowSummary { rows: 0, first: None };
        while !fields.is_empty() {
            let left = fields.rest().len();
            let mut row = self.row(&mut fields, before)?;
            if change == Change::Update {
                row = self.row(&mut fields, after)?;
            }
            // A row without columns would loop forever; no server writes one.
            if fields.rest().len() == left {
                return None;
            }
            summary.rows = summary.rows.checked_add(1)?;
            summary.first.get_or_insert(row);
        }
        Some(summary)
    }

    fn row(&self, fields: &mut Fields<'_>, present: &[u8]) -> Option<Integers> {
        let present_count = (0..self.0.len()).filter(|column| bit(present, *column)).count();
        let nulls = bitmap(fields, present_count)?;
        let mut nth = 0_usize;
        let mut integers = Vec::with_capacity(self.0.len());
        for (column, size) in self.0.iter().enumerate() {
            if !bit(present, column) {
                integers.push(None);
                continue;
            }
            let is_null = bit(nulls, nth);
            nth = nth.checked_add(1)?;
            integers.push(if is_null { None } else { value(fields, *size)? });
        }
        Some(integers)
    }
}

fn bitmap<'a>(fields: &mut Fields<'a>, bits: usize) -> Option<&'a [u8]> {
    fields.bytes(u64::try_from(bits.div_ceil(8)).ok()?).ok()
}

fn bit(bitmap: &[u8], at: usize) -> bool {
    let mask = 1_u8.checked_shl(u32::try_from(at & 7).unwrap_or(0)).unwrap_or(0);
    bitmap.get(at >> 3).is_some_and(|byte| byte & mask != 0)
}

/// Reads one value, and returns it if it is an integer. The outer `None` means that the input is truncated.
fn value(fields: &mut Fields<'_>, size: Size) -> Option<Option<i64>> {
    match size {
        Size::Integer(len) => {
            let bytes = fields.bytes(u64::from(len)).ok()?;
            let sign = if bytes.last().is_some_and(|byte| byte & 0x80 != 0) {
                0xff
            } else {
                0
            };
            let mut wide = [sign; 8];
            wide.iter_mut().zip(bytes).for_each(|(wide, byte)| *wide = *byte);
            Some(Some(i64::from_le_bytes(wide)))
        }
        Size::Fixed(len) => fields.bytes(u64::from(len)).ok().map(|_| None),
        Size::LengthPrefixed(len) => {
            let bytes = fields.bytes(u64::from(len)).ok()?;
            let mut wide = [0; 8];
            wide.iter_mut().zip(bytes).for_each(|(wide, byte)| *wide = *byte);
            fields.bytes(u64::from_le_bytes(wide)).ok().map(|_| None)
        }
    }
}

/// A column's size from its type and metadata, as `log_event` and `field` of the server define them.
fn size(kind: u8, metadata: &mut Fields<'_>) -> Option<Size> {
    Some(match kind {
        1 => Size::Integer(1),
        2 => Size::Integer(2),
        9 => Size::Integer(3),
        3 => Size::Integer(4),
        8 => Size::Integer(8),
        // The metadata of FLOAT and DOUBLE is their length.
        4 | 5 => Size::Fixed(u16::from(metadata.u8().ok()?)),
        6 => Size::Fixed(0),
        13 => Size::Fixed(1),
        10 | 11 | 14 => Size::Fixed(3),
        7 => Size::Fixed(4),
        12 => Size::Fixed(8),
        // TIMESTAMP, DATETIME, TIME with fractions.
        17 => Size::Fixed(fraction(metadata)?.checked_add(4)?),
        18 => Size::Fixed(fraction(metadata)?.checked_add(5)?),
        19 => Size::Fixed(fraction(metadata)?.checked_add(3)?),
        15 | 141 | 253 => Size::LengthPrefixed(if metadata.u16().ok()? > 255 { 2 } else { 1 }),
        16 => {
            let (bits, bytes) = (metadata.u8().ok()?, metadata.u8().ok()?);
            Size::Fixed(u16::from(bytes).checked_add(u16::from(bits > 0))?)
        }
        246 => decimal(metadata.u8().ok()?, metadata.u8().ok()?)?,
        140 | 245 | 249..=252 | 255 => Size::LengthPrefixed(metadata.u8().ok().filter(|len| *len <= 8)?),
        247 | 248 | 254 => string(metadata.u8().ok()?, metadata.u8().ok()?),
        _ => return None,
    })
}

fn fraction(metadata: &mut Fields<'_>) -> Option<u16> {
    let digits = u16::from(metadata.u8().ok()?);
    Some(digits.div_ceil(2))
}

/// CHAR, ENUM and SET share a type code. Two bits of a long CHAR's length are stored, inverted, in the type byte.
fn string(kind: u8, len: u8) -> Size {
    if matches!(kind, 247 | 248) {
        return Size::Fixed(u16::from(len));
    }
    Size::LengthPrefixed(if kind & 0x30 == 0x30 { 1 } else { 2 })
}

fn decimal(precision: u8, scale: u8) -> Option<Size> {
    let bytes = |digits: u8| {
        let leftover_bytes = [0, 1, 1, 2, 2, 3, 3, 4, 4].get(usize::from(digits.checked_rem(9)?))?;
        digits.checked_div(9)?.checked_mul(4)?.checked_add(*leftover_bytes)
    };
    let integer_bytes = bytes(precision.checked_sub(scale)?)?;
    Some(Size::Fixed(u16::from(integer_bytes.checked_add(bytes(scale)?)?)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn table<'a>(types: &'a [u8], metadata: &'a [u8]) -> Table<'a> {
        Table {
            id: [1, 0, 0, 0, 0, 0],
            schema: b"s",
            name: b"t",
            types,
            metadata,
        }
    }

    #[test]
    fn rows_are_counted_and_integers_read() {
        // INT, VARCHAR(300), TINYINT.
        let layout = Layout::of(&table(&[3, 15, 1], &[44, 1])).unwrap();
        let images = [
            &[3, 0b111][..],
            &[0b010, 7, 0, 0, 0, 0xff],
            &[0b000, 8, 0, 0, 0, 2, 0, b'a', b'b', 1],
        ]
        .concat();
        let summary = layout.scan(&images, Change::Write).unwrap();
        assert_eq!((summary.rows, summary.first), (2, Some(vec![Some(7), None, Some(-1)])));
        assert_eq!(
            layout.scan(images.get(..images.len() - 1).unwrap(), Change::Write),
            None
        );
    }

    #[test]
    fn an_update_is_a_pair_and_its_second_half_counts() {
        let layout = Layout::of(&table(&[3, 1], &[])).unwrap();
        let images = [2, 0b01, 0b11, 0, 1, 0, 0, 0, 0, 2, 0, 0, 0, 5];
        let summary = layout.scan(&images, Change::Update).unwrap();
        assert_eq!((summary.rows, summary.first), (1, Some(vec![Some(2), Some(5)])));
    }

    proptest! {
        #[test]
        fn no_images_panic_or_hang(types: Vec<u8>, metadata: Vec<u8>, images: Vec<u8>) {
            if let Some(layout) = Layout::of(&table(&types, &metadata)) {
                for change in [Change::Write, Change::Update, Change::Delete] {
                    let _ = layout.scan(&images, change);
                }
            }
        }

        #[test]
        fn rows_without_columns_do_not_hang(present in 0_u8..4, images: Vec<u8>) {
            let layout = Layout::of(&table(&[6, 6], &[])).unwrap();
            let images = [&[2, present, present][..], &images].concat();
            let _ = layout.scan(&images, Change::Update);
        }
    }
}
