//! Splits row events into rows and values, without interpreting the values.

use quorate_binlog::Fields;

/// The first byte of a length-encoded integer of eight bytes.
const LENENC_U64: u8 = 0xfe;

/// How the size of a column's value is determined.
#[derive(Debug, Clone, Copy)]
pub(super) enum Width {
    Fixed(usize),
    /// The value follows its length, which takes this many bytes.
    Prefixed(usize),
}

/// Decodes the column list of a table map event. `None` if it has an unknown type.
pub(super) fn widths(mut columns: &[u8]) -> Option<Vec<Width>> {
    let count = packed_integer(&mut columns)?;
    let types = columns.split_off(..count)?;
    let _metadata_bytes = packed_integer(&mut columns)?;
    types.iter().map(|code| width(*code, &mut columns)).collect()
}

fn width(code: u8, metadata: &mut &[u8]) -> Option<Width> {
    let mut next = || integer(metadata, 1);
    let string = |capacity: usize| Width::Prefixed(if capacity > 255 { 2 } else { 1 });
    let decimal = |digits: usize| digits / 9 * 4 + (digits % 9).div_ceil(2);
    Some(match code {
        6 => Width::Fixed(0),                         // NULL
        1 | 13 => Width::Fixed(1),                    // TINYINT, YEAR
        2 => Width::Fixed(2),                         // SMALLINT
        9..=11 | 14 => Width::Fixed(3),               // MEDIUMINT, DATE, old TIME
        3 | 7 => Width::Fixed(4),                     // INT, old TIMESTAMP
        8 | 12 => Width::Fixed(8),                    // BIGINT, old DATETIME
        4 | 5 => Width::Fixed(next()?),               // FLOAT, DOUBLE
        17 => Width::Fixed(4 + next()?.div_ceil(2)),  // TIMESTAMP
        18 => Width::Fixed(5 + next()?.div_ceil(2)),  // DATETIME
        19 => Width::Fixed(3 + next()?.div_ceil(2)),  // TIME
        16 => Width::Fixed(next()?.min(1) + next()?), // BIT
        15 | 141 => string(next()? + next()? * 256),  // VARCHAR
        140 | 252 | 255 => Width::Prefixed(next()?),  // BLOB, GEOMETRY
        246 => {
            let (precision, scale) = (next()?, next()?);
            Width::Fixed(decimal(precision.checked_sub(scale)?) + decimal(scale))
        }
        253 | 254 => match (next()?, next()?) {
            (247 | 248, bytes) => Width::Fixed(bytes), // ENUM, SET
            // CHAR keeps the high bits of its capacity, inverted, in the type byte.
            (real_type, low) => string(((!real_type & 0x30) << 4) + low),
        },
        _ => return None,
    })
}

/// Consumes one row image with the columns in the bitmap `present`, and passes each column's index and non-NULL value to `visit`.
pub(super) fn read_image(
    rows: &mut &[u8],
    widths: &[Width],
    present: &[u8],
    mut visit: impl FnMut(usize, &[u8]),
) -> Option<()> {
    let columns = || widths.iter().enumerate().filter(|(column, _)| bit(present, *column));
    // An image without columns would consume nothing, and the caller would never finish.
    let nulls = rows
        .split_off(..columns().count().div_ceil(8))
        .filter(|nulls| !nulls.is_empty())?;
    for (_, (column, width)) in columns().enumerate().filter(|(index, _)| !bit(nulls, *index)) {
        let length = match *width {
            Width::Fixed(length) => length,
            Width::Prefixed(bytes) => integer(rows, bytes)?,
        };
        visit(column, rows.split_off(..length)?);
    }
    Some(())
}

/// Consumes a length-encoded count of columns or metadata bytes, which never needs eight bytes.
pub(super) fn packed_integer(input: &mut &[u8]) -> Option<usize> {
    if input.starts_with(&[LENENC_U64]) {
        return None;
    }
    let mut fields = Fields(input);
    let count = fields.lenenc().ok()?;
    *input = fields.rest();
    count.try_into().ok()
}

fn integer(input: &mut &[u8], bytes: usize) -> Option<usize> {
    Some(
        input
            .split_off(..bytes)?
            .iter()
            .rev()
            .fold(0, |value, byte| (value << 8) | usize::from(*byte)),
    )
}

fn bit(bitmap: &[u8], index: usize) -> bool {
    bitmap.get(index / 8).is_some_and(|byte| byte & (1 << (index % 8)) != 0)
}
