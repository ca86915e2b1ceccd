//! A run as one HTML file, without scripts or external assets.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use super::run::Round;
use super::timeline::{Class, Mark, Record, Target};

/// Seconds in one chart, and between its grid lines. `page.css` draws twelve columns.
const CHART_S: u64 = 120;
const GRID_S: u64 = CHART_S / 12;

const ROWS: [(&str, &[Class]); 3] = [
    ("faults", &[Class::Fault]),
    ("decisions", &[Class::Decision]),
    ("writes", &[Class::Acknowledged, Class::Delayed, Class::Failed]),
];
const LEGEND: [(Class, &str); 5] = [
    (Class::Fault, "fault, until recovery"),
    (Class::Decision, "event from /v1/events"),
    (Class::Acknowledged, "acknowledged"),
    (Class::Delayed, "acknowledged after over 0.5 s"),
    (Class::Failed, "error; not acknowledged"),
];

pub(super) struct Page<'a> {
    pub(super) record: &'a Record,
    pub(super) rounds: &'a [Round],
    /// How many rounds were requested.
    pub(super) planned: u64,
    /// Why the run could not continue.
    pub(super) error: Option<String>,
}

impl Display for Page<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let style = include_str!("page.css");
        writeln!(
            f,
            "<!doctype html><html lang=en><meta charset=utf-8><title>Quorate chaos run</title><style>{style}</style>"
        )?;
        self.summary(f)?;
        f.write_str("<p>")?;
        for (class, meaning) in LEGEND {
            write!(f, "<span class='key {class:?}'></span>{meaning}")?;
        }
        f.write_str("</p>")?;
        let marks = &self.record.marks;
        let activity = marks.iter().filter(|it| it.class != Class::Decision);
        let first = activity.map(|it| it.from.as_secs()).min().unwrap_or_default();
        let mut start = first - first % GRID_S;
        while marks.iter().any(|it| it.to.as_secs() >= start) {
            self.chart(f, start)?;
            start += CHART_S;
        }
        f.write_str("</html>\n")
    }
}

impl Page<'_> {
    fn summary(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let has_failed = self.error.is_some() || self.rounds.iter().any(Round::failed);
        let (class, verdict) = if has_failed {
            ("problem", "failed")
        } else if (self.rounds.len() as u64) < self.planned {
            ("stopped", "interrupted")
        } else {
            ("passed", "passed")
        };
        writeln!(
            f,
            "<h1 class={class}>Chaos run {verdict}: {} of {} rounds run</h1>",
            self.rounds.len(),
            self.planned
        )?;
        f.write_str("<table><tr><th>Target<th>Faults<th>Acknowledged writes<th>Lost")?;
        for (target, totals) in &self.record.totals {
            write!(f, "<tr><td>{target}<td>{}", totals.faults)?;
            let unchecked = if totals.unchecked {
                ", and some could not be checked"
            } else {
                ""
            };
            match target {
                Target::Supervisors => f.write_str("<td><td>")?,
                _ => write!(f, "<td>{}<td>{}{unchecked}", totals.acknowledged, totals.lost)?,
            }
        }
        f.write_str("</table><ul>")?;
        if let Some(error) = &self.error {
            write!(f, "<li class=problem>{}", escape(error))?;
        }
        for round in self.rounds {
            for finding in &round.findings {
                let class = if finding.is_grave() { "problem" } else { "" };
                writeln!(
                    f,
                    "<li class='{class}'>Seed {}: {}",
                    round.seed,
                    escape(&finding.to_string())
                )?;
            }
        }
        f.write_str("</ul>")
    }

    /// The chart that begins `start` seconds into the run, and its entries as a table.
    fn chart(&self, f: &mut Formatter<'_>, start: u64) -> fmt::Result {
        let (from, length) = (Duration::from_secs(start), Duration::from_secs(CHART_S));
        let percent = |at: Duration| 100.0 * at.saturating_sub(from).min(length).div_duration_f64(length);
        let mut marks: Vec<&Mark> = self
            .record
            .marks
            .iter()
            .filter(|it| it.to >= from && it.from < from + length)
            .collect();
        marks.sort_by_key(|it| (it.class, it.from));
        f.write_str("<section><div class=row><b></b><span></span><div class=track>")?;
        for second in (0..CHART_S / GRID_S).map(|nth| start + nth * GRID_S) {
            let left = percent(Duration::from_secs(second));
            write!(
                f,
                "<div style='left:{left:.2}%'>{}:{:02}</div>",
                second / 60,
                second % 60
            )?;
        }
        f.write_str("</div></div>")?;
        for target in self.record.totals.keys() {
            f.write_str("<div class=target>")?;
            let mut name = target.to_string();
            for (row, classes) in ROWS
                .iter()
                .take(if *target == Target::Supervisors { 1 } else { ROWS.len() })
            {
                write!(
                    f,
                    "<div class=row><b>{}</b><span>{row}</span><div class=track>",
                    std::mem::take(&mut name)
                )?;
                for mark in marks
                    .iter()
                    .filter(|it| it.target == *target && classes.contains(&it.class))
                {
                    let (class, left, text) = (mark.class, percent(mark.from), escape(&mark.text));
                    let (width, label) = (
                        percent(mark.to) - left,
                        if class == Class::Fault { &text[..] } else { "" },
                    );
                    writeln!(
                        f,
                        "<div class={class:?} style='left:{left:.2}%;width:{width:.2}%' title='{text}'>{label}</div>"
                    )?;
                }
                f.write_str("</div></div>")?;
            }
            f.write_str("</div>")?;
        }
        marks.retain(|it| it.class != Class::Acknowledged && it.from >= from);
        Self::list(f, marks)
    }

    fn list(f: &mut Formatter<'_>, mut marks: Vec<&Mark>) -> fmt::Result {
        marks.sort_by_key(|it| it.from);
        write!(
            f,
            "<details><summary>List these {} entries</summary><table>",
            marks.len()
        )?;
        for Mark {
            target,
            class,
            from,
            text,
            ..
        } in marks
        {
            let (minutes, seconds) = (from.as_secs() / 60, from.as_secs_f64() % 60.0);
            writeln!(
                f,
                "<tr><td>{minutes}:{seconds:06.3}<td>{target}<td>{class:?}<td>{}",
                escape(text)
            )?;
        }
        f.write_str("</table></details></section>")
    }
}

/// For element content and for attributes in single quotes.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('\'', "&#39;")
}

#[cfg(test)]
mod tests {
    use super::super::timeline::Timeline;
    use super::*;

    #[test]
    fn an_aborted_run_is_shown_as_failed_and_text_stays_text() {
        let timeline = Timeline::new();
        timeline.fault(Target::Redis, quorate_model::Moment::ZERO, "'><script>".to_owned());
        let page = Page {
            record: &timeline.record(),
            rounds: &[],
            planned: 3,
            error: Some("<script>".to_owned()),
        }
        .to_string();
        assert!(
            page.contains("run failed: 0 of 3") && page.contains("title='&#39;>&lt;script>'"),
            "{page}"
        );
        assert!(!page.contains("<script"));
    }
}
