//! Reduces a line of a server's log to text that is known in advance.
//!
//! MariaDB, Redis and SeaweedFS log values with their line breaks, so a value can imitate any record, and no line of such a log can be
//! trusted. A line therefore keeps only its time, its level, the phrases in `known_text.txt`, and error numbers.

use std::cmp::Reverse;

use regex::Regex;

/// Stands for text that was left out.
pub(super) const REMOVED: &str = "[removed]";
const PHRASES: &str = include_str!("known_text.txt");
/// The start of a record of Quorate, MariaDB, Redis, SeaweedFS or systemd, or of a fatal error. Only the groups are kept.
const HEADER: &str = r"(?x-u) ^(?:
      (\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,6})?Z) \s+ (INFO|WARN|ERROR) \s
    | (\d{4}-\d\d-\d\d|\d{6}) \s+ (\d?\d:\d\d:\d\d) \s (?:\d+\s)? (\[(?:Note|Warning|ERROR)\])
    | \d+:([MSCX] \s \d\d \s (?:Jan|Feb|Ma[ry]|Apr|Ju[nl]|Aug|Sep|Oct|Nov|Dec) \s \d{4} \s \d\d:\d\d:\d\d\.\d{3} \s [*\#])
    | ([IWEF]\d{4} \s \d\d:\d\d:\d\d\.\d{6}) \s
    | quorate-[\w-]+\.(service:) | (error:) \s | \ \ (because:|hint:) \s )";
/// Error numbers, and positions in SeaweedFS's source files, which identify a message that has no phrase.
const CODES: &str = r"(?x-u:
      \b (?: (?:server_)?errno | Error_code | error\ (?:code|number) | os\ error | got\ signal ) [:=\ ]{1,2} [12]?\d{1,3} \b
    | \b (?: (?: admin | aggregator | auth | bucket | checking | chunks? | client | cluster | commands | common | copy | credentials
               | delete | disk | dlm | entry | event | filer | growth | grpc | handlers | handling | layout | loading | location | lock
               | manager | master | meta | multipart | needle | node | notify | object | put | raft | read | replicate | ring | s3(?:api)?
               | server | store | stream | sub | to | topology | upload | vacuum | volume | write ) _? )+ \.go:\d{1,4} \b )";
/// A frame of a crash's backtrace: the program, the symbol, and the addresses.
const FRAME: &str = r"(?x)
    ^ (/usr/s?bin/)? \S*? (mariadbd|redis-server|valkey-server) (?:\ \S+(?:\ \[cluster\])?)?
    \( (\w*) (\+0x[0-9a-f]{1,8}\) \[0x[0-9a-f]{1,12}\]) $";

/// The patterns of the text that is kept.
pub(super) struct KnownText {
    header: Regex,
    phrase: Regex,
    frame: Regex,
}

impl KnownText {
    pub(super) fn new() -> Result<Self, regex::Error> {
        let mut phrases = Vec::from_iter(PHRASES.lines().filter(|it| !it.is_empty() && !it.starts_with('#')));
        // The first alternative that matches wins.
        phrases.sort_by_key(|it| Reverse(it.len()));
        let phrases = Vec::from_iter(phrases.into_iter().map(regex::escape)).join("|");
        Ok(Self {
            header: Regex::new(HEADER)?,
            phrase: Regex::new(&format!(
                r"{CODES}|(?-u:\b{{start-half}})(?:{phrases})(?-u:\b{{end-half}})"
            ))?,
            frame: Regex::new(FRAME)?,
        })
    }

    /// Returns `None` for a line that begins no record or has no known text.
    pub(super) fn reduce(&self, line: &str) -> Option<String> {
        if let Some(frame) = self.frame.captures(line) {
            let [dir, program, symbol, addresses] = [1, 2, 3, 4].map(|it| frame.get(it).map_or("", |it| it.as_str()));
            return Some(format!("{dir}{program}({}{addresses}", self.words(symbol).join(" ")));
        }
        let header = self.header.captures(line)?;
        let words = self.words(&line[header.get(0)?.end()..]);
        let mut kept = Vec::from_iter(header.iter().skip(1).flatten().map(|it| it.as_str()));
        kept.extend(&words);
        words.iter().any(|it| *it != REMOVED).then(|| kept.join(" "))
    }

    /// The known phrases of `text`, with [`REMOVED`] for the words between them.
    fn words<'a>(&self, text: &'a str) -> Vec<&'a str> {
        let gap = |text: &str| text.contains(char::is_alphanumeric).then_some(REMOVED);
        let (mut words, mut end) = (Vec::new(), 0);
        for phrase in self.phrase.find_iter(text) {
            words.extend(gap(&text[end..phrase.start()]));
            words.push(phrase.as_str());
            end = phrase.end();
        }
        words.extend(gap(&text[end..]));
        words
    }
}
