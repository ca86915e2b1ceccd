//! Where two outputs part. Pure.

use std::ops::Range;
use std::time::{Duration, Instant};

use serde::Serialize;
use similar::{Algorithm, DiffOp, capture_diff_slices_deadline};

/// Lines reported per difference.
const LINES_MAX: usize = 40;
/// Beyond it the rest of two outputs counts as one difference.
const DIFF_MAX: Duration = Duration::from_secs(10);

/// A place where the output through the router is another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// The line before it.
    pub after: String,
    /// `-` and a line that only the direct run has, `+` and one that only the other has.
    pub lines: Vec<String>,
    /// Why it may be, if the list of reasons knows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
}

/// What differs between the direct run and the one through the router, but for what a second direct run does as well.
#[must_use]
pub fn differences(direct: &[String], through: &[String], again: Option<&[String]>) -> Vec<Difference> {
    let unsteady: Vec<Range<usize>> = again.map_or_else(Vec::new, |again| {
        parts(direct, again).into_iter().map(|(direct, _)| direct).collect()
    });
    let meets = |range: &Range<usize>| {
        let touches = |other: &Range<usize>| range.start <= other.end && other.start <= range.end;
        unsteady.iter().any(touches)
    };
    parts(direct, through)
        .into_iter()
        .filter(|(range, _)| !meets(range))
        .map(|(ours, theirs)| {
            let signed = |sign: char| move |line: &String| format!("{sign}{line}");
            let before = ours.start.checked_sub(1).and_then(|before| direct.get(before));
            let removed = direct.get(ours).unwrap_or_default().iter().map(signed('-'));
            let added = through.get(theirs).unwrap_or_default().iter().map(signed('+'));
            Difference {
                after: before.cloned().unwrap_or_default(),
                lines: removed.take(LINES_MAX).chain(added.take(LINES_MAX)).collect(),
                because: None,
            }
        })
        .collect()
}

/// The ranges of lines that are not the same.
#[expect(clippy::disallowed_methods, reason = "a bound on how long a comparison takes")]
fn parts(one: &[String], other: &[String]) -> Vec<(Range<usize>, Range<usize>)> {
    let deadline = Some(Instant::now() + DIFF_MAX);
    capture_diff_slices_deadline(Algorithm::Myers, one, other, deadline)
        .into_iter()
        .filter(|part| !matches!(part, DiffOp::Equal { .. }))
        .map(|part| (part.old_range(), part.new_range()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn a_difference_shows_its_location_and_both_sides() {
        let found = differences(&lines("a b c"), &lines("a x y c"), None);
        assert_eq!(found.len(), 1);
        assert_eq!((found[0].after.as_str(), &found[0].lines), ("a", &lines("-b +x +y")));
    }

    #[test]
    fn differences_between_two_direct_runs_are_not_blamed_on_the_router() {
        let (direct, through) = (lines("a 1 b 2 c"), lines("a 7 b 3 c"));
        let found = differences(&direct, &through, Some(&lines("a 8 b 2 c")));
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].lines, lines("-2 +3"));
    }
}
