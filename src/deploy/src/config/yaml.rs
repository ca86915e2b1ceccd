//! The syntax tree of a YAML file: scalars as they were written, with their positions.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_saphyr::granit_parser::{ErrorKind, Event, Marker, Parser, ScalarStyle, ScanError, Span, StrInput};

/// Bounds the memory that aliases expand to.
const ALIAS_BYTES_MAX: usize = 64 << 20;
/// Bounds recursion over the tree.
const DEPTH_MAX: usize = 128;

/// A value, with aliases expanded.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub(crate) start: Marker,
    pub(crate) content: Content,
}

/// The kinds of values.
#[derive(Debug, Clone)]
pub(crate) enum Content {
    Scalar(Scalar),
    Sequence(Vec<Node>),
    Mapping(Vec<(Node, Node)>),
}

/// A scalar whose type is not resolved yet.
#[derive(Debug, Clone)]
pub(crate) struct Scalar {
    /// Empty if the value was omitted.
    pub(crate) text: String,
    /// Neither quoted nor a block.
    pub(crate) plain: bool,
    /// `int` for `!!int`, and so on; empty for a custom tag.
    pub(crate) tag: Option<String>,
    /// Its bytes in the source, unless aliases may share them.
    pub(crate) range: Option<Range<usize>>,
}

/// Text that is not usable YAML.
#[derive(Debug, thiserror::Error)]
#[error("{}:{}: {problem}", at.line(), at.col() + 1)]
pub(crate) struct SyntaxError {
    at: Marker,
    problem: String,
}

/// A value with its path, such as `peers[0].raft`.
#[derive(Debug)]
pub(super) struct Field<'a> {
    pub(super) path: String,
    /// The path as a JSON pointer.
    pub(super) pointer: String,
    /// The line of its key.
    pub(super) line: usize,
    pub(super) value: &'a Node,
}

impl SyntaxError {
    pub(crate) fn new(at: Marker, problem: impl Into<String>) -> Self {
        Self {
            at,
            problem: problem.into(),
        }
    }

    fn explain(error: &ScanError, source: &str) -> Self {
        // A key with the wrong kind of space is noticed only on the next line.
        let lines = source.lines().skip(error.marker().line().saturating_sub(2)).take(2);
        let odd_space = lines.flat_map(str::chars).find(|c| c.is_whitespace() && *c != ' ');
        let fix = match (odd_space, error.kind()) {
            (Some('\t'), _) => "Indent with spaces, not tabs",
            (Some(_), _) => "Replace the non-breaking spaces on this line or the one before with ordinary ones",
            (_, ErrorKind::UnexpectedCharacter { character: '`' }) => "Remove the Markdown backticks",
            (_, ErrorKind::UnknownQuotedScalarEscape | ErrorKind::InvalidQuotedScalarHexEscape) => {
                "Put values with backslashes in single quotes"
            }
            _ => {
                "On this line and the one before, check the indentation, the space after `:`, and that quotes and brackets are \
                 closed. Quote values that contain `: ` or begin with a symbol"
            }
        };
        Self::new(*error.marker(), format!("invalid YAML ({}). {fix}", error.info()))
    }
}

impl Node {
    pub(crate) const fn scalar(&self) -> Option<&Scalar> {
        match &self.content {
            Content::Scalar(scalar) => Some(scalar),
            _ => None,
        }
    }

    /// Whether nothing was written, as after a bare `redis:`.
    pub(super) fn is_omitted(&self) -> bool {
        self.scalar()
            .is_some_and(|scalar| scalar.plain && scalar.text.is_empty())
    }

    /// Every value below this one.
    pub(super) fn fields(&self) -> Vec<Field<'_>> {
        let mut fields = Vec::new();
        self.collect("", "", &mut fields);
        fields
    }

    fn collect<'a>(&'a self, path: &str, pointer: &str, fields: &mut Vec<Field<'a>>) {
        let mut add = |path: String, name: &str, line, value: &'a Self| {
            let pointer = format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"));
            value.collect(&path, &pointer, fields);
            fields.push(Field {
                path,
                pointer,
                line,
                value,
            });
        };
        match &self.content {
            Content::Scalar(_) => {}
            Content::Sequence(items) => {
                for (index, item) in items.iter().enumerate() {
                    add(format!("{path}[{index}]"), &index.to_string(), item.start.line(), item);
                }
            }
            Content::Mapping(entries) => {
                let dot = if path.is_empty() { "" } else { "." };
                for (key, value) in entries {
                    if let Some(name) = key.scalar().filter(|name| name.text != "<<") {
                        add(format!("{path}{dot}{}", name.text), &name.text, key.start.line(), value);
                    }
                }
            }
        }
    }

    /// Bytes in memory, and levels of nesting.
    fn extent(&self) -> (usize, usize) {
        let add = |(bytes, depth): (usize, usize), child: &Self| {
            let (more, below) = child.extent();
            (bytes + more, depth.max(below + 1))
        };
        let own = size_of::<Self>();
        match &self.content {
            Content::Scalar(scalar) => (own + scalar.text.len(), 0),
            Content::Sequence(items) => items.iter().fold((own, 0), add),
            Content::Mapping(entries) => entries.iter().flat_map(|(key, value)| [key, value]).fold((own, 0), add),
        }
    }
}

/// Parses the documents of `source`, except empty ones.
pub(crate) fn documents(source: &str) -> Result<Vec<Node>, SyntaxError> {
    let mut builder = Builder {
        source,
        parser: Parser::new_from_str(source),
        anchors: BTreeMap::new(),
        alias_bytes: 0,
    };
    let mut documents = builder.nodes(0)?;
    documents.retain(|document| !document.is_omitted());
    Ok(documents)
}

struct Builder<'a> {
    source: &'a str,
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Node>,
    alias_bytes: usize,
}

impl Builder<'_> {
    /// The nodes up to the end of the current collection, or of the stream.
    fn nodes(&mut self, depth: usize) -> Result<Vec<Node>, SyntaxError> {
        let mut nodes = Vec::new();
        while let Some(event) = self.parser.next_event() {
            let (event, span) = event.map_err(|error| SyntaxError::explain(&error, self.source))?;
            if depth > DEPTH_MAX {
                return Err(SyntaxError::new(
                    span.start,
                    format!("values are nested more than {DEPTH_MAX} levels deep"),
                ));
            }
            let anchor = event.anchor_id();
            let content = match event {
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } | Event::StreamEnd { .. } => break,
                Event::Alias { anchor_id, .. } => self.expand(anchor_id, &span, depth)?,
                Event::SequenceStart { .. } => Content::Sequence(self.nodes(depth + 1)?),
                Event::MappingStart { .. } => {
                    let mut nodes = self.nodes(depth + 1)?.into_iter();
                    Content::Mapping(std::iter::from_fn(|| nodes.next().zip(nodes.next())).collect())
                }
                Event::Scalar {
                    value: text,
                    style,
                    tag,
                    ..
                } => {
                    let plain = matches!(style, ScalarStyle::Plain { .. });
                    // The parser reports an omitted value as `~`.
                    let omitted = plain && text == "~" && span.slice(self.source) != Some("~");
                    Content::Scalar(Scalar {
                        text: if omitted { String::new() } else { text.into_owned() },
                        plain,
                        tag: tag.map(|tag| {
                            tag.suffix_in_namespace("tag:yaml.org,2002:")
                                .unwrap_or_default()
                                .into_owned()
                        }),
                        range: span.byte_range().filter(|_| anchor.is_none()),
                    })
                }
                _ => continue,
            };
            let node = Node {
                start: span.start,
                content,
            };
            self.anchors.extend(anchor.map(|id| (id, node.clone())));
            nodes.push(node);
        }
        Ok(nodes)
    }

    fn expand(&mut self, id: usize, span: &Span, depth: usize) -> Result<Content, SyntaxError> {
        let node = self.anchors.get(&id);
        let node =
            node.ok_or_else(|| SyntaxError::new(span.start, "this alias is inside the value that it refers to"))?;
        let (bytes, levels) = node.extent();
        self.alias_bytes += bytes;
        if self.alias_bytes > ALIAS_BYTES_MAX || depth + levels > DEPTH_MAX {
            let problem = format!(
                "aliases expand to more than {} MiB or {DEPTH_MAX} levels",
                ALIAS_BYTES_MAX >> 20
            );
            return Err(SyntaxError::new(span.start, problem));
        }
        Ok(node.content.clone())
    }
}
