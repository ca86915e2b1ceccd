//! Classifies a call by its path and the beginning of its body.

use std::borrow::Cow;
use std::io::Read;
use std::sync::Arc;

use flate2::read::{GzDecoder, ZlibDecoder};
use http::header::CONTENT_ENCODING;
use http::{HeaderMap, HeaderValue};
use memchr::memmem;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use twox_hash::XxHash3_128;

use crate::json;
use crate::protobuf::{PREFIX_BYTES, fields, framed_length};

const SERVICE: &str = "/inference.GRPCInferenceService/";
const JSON_LENGTH: &str = "inference-header-content-length";
/// How much of a compressed body is inflated. A protobuf message has its parameters first, but JSON may have them last.
const INFLATED_PROTOBUF_MAX: usize = 16 << 10;
const INFLATED_JSON_MAX: usize = 4 << 20;
/// A model's name is that of a directory.
const NAME_BYTES_MAX: usize = 255;

/// The ports of a Triton server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// KServe v2 over HTTP/1.1.
    Http,
    /// KServe v2 over gRPC.
    Grpc,
    /// Prometheus metrics.
    Metrics,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Health and metadata, which any pod can answer any number of times.
    Read,
    /// A unary inference.
    Infer,
    /// A unary inference whose parameters could not be read. It may be part of a sequence.
    Opaque,
    /// An inference with a stream of requests or responses.
    Stream,
    /// Loads or unloads a model on the connection's pod.
    Repository,
    /// Registers shared memory, which only the connection's pod then has.
    SharedMemory,
    /// Statistics, settings and unknown calls.
    Other,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Sequence {
    /// The hash of `sequence_id`, or 0 if there is none.
    pub(crate) id: u128,
    pub(crate) starts: bool,
    pub(crate) ends: bool,
}

/// What routing needs to know of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) kind: Kind,
    pub(crate) model: Option<Arc<str>>,
    pub(crate) version: Option<u64>,
    pub(crate) sequence: Option<Sequence>,
}

impl Call {
    pub(crate) fn of_path(protocol: Protocol, path: &str) -> Self {
        let mut call = Self {
            kind: Kind::Other,
            model: None,
            version: None,
            sequence: None,
        };
        call.kind = match protocol {
            Protocol::Http => call.read_path(path),
            Protocol::Grpc => match path.strip_prefix(SERVICE).unwrap_or_default() {
                "ModelInfer" => Kind::Infer,
                "ModelStreamInfer" => Kind::Stream,
                "ServerLive" | "ServerReady" | "ServerMetadata" | "ModelReady" | "ModelMetadata" | "ModelConfig" => {
                    Kind::Read
                }
                "RepositoryModelLoad" | "RepositoryModelUnload" => Kind::Repository,
                "SystemSharedMemoryRegister" | "CudaSharedMemoryRegister" => Kind::SharedMemory,
                _ => Kind::Other,
            },
            Protocol::Metrics => Kind::Other,
        };
        call
    }

    /// Whether it runs a model.
    pub(crate) const fn is_inference(&self) -> bool {
        matches!(self.kind, Kind::Infer | Kind::Opaque | Kind::Stream)
    }

    /// Whether it leaves state on its pod.
    pub(crate) fn is_stateful(&self) -> bool {
        self.kind == Kind::Stream || self.sequence.is_some()
    }

    /// Adds the information from the request body. `is_complete` is false if only its beginning is given.
    pub(crate) fn read_body(&mut self, protocol: Protocol, headers: &HeaderMap, body: &[u8], is_complete: bool) {
        let sequence = match protocol {
            Protocol::Grpc if self.is_inference() || self.kind == Kind::Read => self.read_message(headers, body),
            Protocol::Http if self.is_inference() => read_json(headers, body, is_complete),
            Protocol::Grpc | Protocol::Http | Protocol::Metrics => return,
        };
        if sequence.is_none() && self.kind == Kind::Infer {
            self.kind = Kind::Opaque;
        }
        self.sequence = sequence.filter(|sequence| sequence.id != 0);
    }

    fn read_path(&mut self, path: &str) -> Kind {
        let segments = Vec::from_iter(path.splitn(8, '/').skip(1));
        let (model, verb) = match segments.as_slice() {
            ["v2"] | ["v2", "health", _] => return Kind::Read,
            ["v2", "repository", "models", ..] => return Kind::Repository,
            ["v2", "systemsharedmemory" | "cudasharedmemory", .., "register"] => return Kind::SharedMemory,
            ["v2", "models", model, "versions", version, verb @ ..] => {
                self.version = version.parse().ok();
                (model, verb)
            }
            ["v2", "models", model, verb @ ..] if path != "/v2/models/stats" => (model, verb),
            _ => return Kind::Other,
        };
        let kind = match verb {
            ["infer" | "generate"] => Kind::Infer,
            ["generate_stream"] => Kind::Stream,
            [] | ["ready" | "config"] => Kind::Read,
            _ => return Kind::Other,
        };
        self.model = name(&Cow::from(percent_decode_str(model)));
        kind
    }

    /// Reads fields 1, 2 and 4 of a `ModelInferRequest`. Requests for metadata have the same first two.
    fn read_message(&mut self, headers: &HeaderMap, body: &[u8]) -> Option<Sequence> {
        let length = framed_length(body)?;
        let encoding = headers.get("grpc-encoding").filter(|_| body.first() != Some(&0));
        let (message, is_whole) = inflate(
            encoding,
            body.get(PREFIX_BYTES..length.min(body.len()))?,
            INFLATED_PROTOBUF_MAX,
        )?;
        let (mut sequence, mut has_tensors) = (Sequence::default(), false);
        for field in fields(&message) {
            match field.tag {
                1 => self.model = name(field.bytes),
                2 => self.version = str::from_utf8(field.bytes).ok()?.parse().ok(),
                4 => read_parameter(field.bytes, &mut sequence),
                // Encoders write fields in the order of their numbers.
                tag => has_tensors |= tag > 4,
            }
        }
        (has_tensors || (is_whole && length <= body.len())).then_some(sequence)
    }
}

fn name(bytes: &[u8]) -> Option<Arc<str>> {
    str::from_utf8(bytes)
        .ok()
        .filter(|name| name.len() <= NAME_BYTES_MAX)
        .map(Arc::from)
}

/// 0 and the empty string mean that there is no sequence.
fn sequence_id(number: u64, text: &[u8]) -> u128 {
    if text.is_empty() {
        number.into()
    } else {
        XxHash3_128::oneshot(text)
    }
}

fn read_parameter(entry: &[u8], sequence: &mut Sequence) {
    let part = |tag| {
        fields(entry)
            .find(|field| field.tag == tag)
            .map(|field| field.bytes)
            .unwrap_or_default()
    };
    match (part(1), fields(part(2)).next()) {
        (b"sequence_id", Some(value)) => sequence.id = sequence_id(value.number, value.bytes),
        (b"sequence_start", Some(value)) => sequence.starts = value.number != 0,
        (b"sequence_end", Some(value)) => sequence.ends = value.number != 0,
        _ => {}
    }
}

fn read_json(headers: &HeaderMap, body: &[u8], is_complete: bool) -> Option<Sequence> {
    let length: Option<usize> = headers
        .get(JSON_LENGTH)
        .and_then(|value| value.to_str().ok()?.parse().ok());
    let limit = length.unwrap_or(usize::MAX).min(INFLATED_JSON_MAX);
    let (body, is_whole) = inflate(headers.get(CONTENT_ENCODING), body, limit)?;
    let json = match length {
        Some(length) => body.get(..length)?,
        None => (is_complete && is_whole).then_some(&*body)?,
    };
    // A search is much faster than reading tensors that are written as JSON. A name may also contain escapes.
    if memmem::find(json, b"sequence_id").is_none() && memmem::find(json, br"\u00").is_none() {
        return Some(Sequence::default());
    }
    let parameters = json::member(json, "parameters").unwrap_or_default();
    let parameter = |name: &str| {
        let text = String::from_utf8_lossy(json::member(parameters, name).unwrap_or_default());
        serde_json::from_str::<Value>(&text).unwrap_or_default()
    };
    let id = parameter("sequence_id");
    Some(Sequence {
        id: sequence_id(
            id.as_u64().unwrap_or_default(),
            id.as_str().unwrap_or_default().as_bytes(),
        ),
        starts: parameter("sequence_start") == true,
        ends: parameter("sequence_end") == true,
    })
}

/// The content of `bytes`, cut at `limit` if they are compressed, and whether that is all of it.
pub(crate) fn inflate<'a>(
    encoding: Option<&HeaderValue>,
    bytes: &'a [u8],
    limit: usize,
) -> Option<(Cow<'a, [u8]>, bool)> {
    let decoder: Box<dyn Read> = match encoding.map(HeaderValue::as_bytes) {
        None | Some(b"identity") => return Some((bytes.into(), true)),
        Some(b"gzip") => Box::new(GzDecoder::new(bytes)),
        Some(b"deflate") => Box::new(ZlibDecoder::new(bytes)),
        Some(_) => return None,
    };
    let mut inflated = Vec::new();
    let is_whole = decoder
        .take(limit as u64)
        .read_to_end(&mut inflated)
        .is_ok_and(|length| length < limit);
    Some((inflated.into(), is_whole))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn grpc(body: &[u8]) -> Call {
        let mut call = Call::of_path(Protocol::Grpc, &format!("{SERVICE}ModelInfer"));
        call.read_body(Protocol::Grpc, &HeaderMap::new(), body, false);
        call
    }

    #[test]
    fn paths_name_the_kind_and_the_model() {
        for (path, kind, model) in [
            ("/v2/models/a%20b/infer", Kind::Infer, Some("a b")),
            (
                "/v2/models/stats/versions/3/generate_stream",
                Kind::Stream,
                Some("stats"),
            ),
            ("/v2/models/m", Kind::Read, Some("m")),
            ("/v2/models/stats", Kind::Other, None),
            ("/v2/models/m/trace/setting", Kind::Other, None),
            ("/v2/systemsharedmemory/region/r/register", Kind::SharedMemory, None),
        ] {
            let call = Call::of_path(Protocol::Http, path);
            assert_eq!((call.kind, call.model.as_deref()), (kind, model), "{path}");
        }
    }

    #[test]
    fn a_truncated_step_of_a_sequence_is_never_taken_for_a_stateless_call() {
        let message = b"\0\0\0\0\x1a\x0a\x01m\x22\x11\x0a\x0bsequence_id\x12\x02\x10\x07\x3a\x02ab";
        let json = br#"{"inputs": [{"data": [1]}], "parameters": {"sequence_id": 7}}"#;
        let http = |length: usize| {
            let mut call = Call::of_path(Protocol::Http, "/v2/models/m/infer");
            call.read_body(Protocol::Http, &HeaderMap::new(), &json[..length], length == json.len());
            call
        };
        let whole = grpc(message);
        assert_eq!((whole.sequence.unwrap().id, &whole), (7, &http(json.len())));
        for call in (0..message.len())
            .map(|length| grpc(&message[..length]))
            .chain((0..json.len()).map(http))
        {
            assert!(call.kind == Kind::Opaque || call == whole, "{call:?}");
        }
    }

    #[test]
    fn every_json_body_that_triton_accepts_names_its_sequence() {
        let bodies: [&[u8]; 7] = [
            br#"{"parameters": {"sequence\u005fid": 7}}"#,
            br#"{"parameters": {"sequence_id": 7}, "parameters": {"sequence_id": 8}}"#,
            br#"{"parameters": {"sequence_id": 7, "sequence_id": 0}}"#,
            br#"{"inputs": [{"data": [NaN, -Infinity], "parameters": {}}], "parameters": {"sequence_id": 7}}"#,
            b"{\"parameters\": {\"sequence_id\": 7}}\0x",
            b"\xef\xbb\xbf {\"id\": \"\xff\", \"parameters\": {\"sequence_id\": 7}}",
            br#"{"id": "\\\"}, \"parameters\": {", "parameters": {"sequence_id": 7}}"#,
        ];
        for body in bodies {
            let mut call = Call::of_path(Protocol::Http, "/v2/models/m/infer");
            call.read_body(Protocol::Http, &HeaderMap::new(), body, true);
            let id = call.sequence.map(|sequence| sequence.id);
            assert_eq!((call.kind, id), (Kind::Infer, Some(7)), "{}", body.escape_ascii());
        }
    }

    proptest! {
        #[test]
        fn arbitrary_messages_are_passed_on_as_inferences(message in prop::collection::vec(any::<u8>(), 0..64)) {
            prop_assert!(grpc(&[&[0, 0, 0, 0, 40], message.as_slice()].concat()).is_inference());
        }
    }
}
