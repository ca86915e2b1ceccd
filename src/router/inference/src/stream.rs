//! Passes on the unbuffered rest of a response, and finds the errors within a stream.
//!
//! The call is in flight until its response has ended. A gRPC client gets the reason if the response breaks off.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use futures_util::stream;
use http::{HeaderMap, HeaderValue};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use quorate_api::clock::Clock;
use quorate_api::inference::DrainStage;

use crate::answer::{ERROR_BYTES_MAX, ERROR_EVENT, ResponseClass};
use crate::body::Payload;
use crate::call::{Call, Kind, Protocol, inflate};
use crate::error::Error;
use crate::forward::Client;
use crate::judge::Opinion;
use crate::metrics::Labels;
use crate::protobuf::{PREFIX_BYTES, fields, framed_length};
use crate::route::PodAssignment;
use crate::table::Affinity;

/// In `ModelStreamInferResponse`.
const ERROR_TAG: u32 = 1;

/// Splits a stream into its messages: those of gRPC, or the lines of server-sent events.
#[derive(Debug)]
struct Messages {
    protocol: Protocol,
    encoding: Option<HeaderValue>,
    /// The beginning of the current message.
    head: Vec<u8>,
    /// How much of it has passed.
    length: usize,
}

/// One response. Dropping it records the success of a stream that had no error.
pub(crate) struct ResponseStream {
    assignment: PodAssignment,
    call: Call,
    labels: Labels,
    affinity: Arc<Mutex<Affinity>>,
    messages: Messages,
    /// The version that the pod served at the stream's last result.
    answered_by: Option<u64>,
    has_failed: bool,
    is_counted: bool,
    /// It got an error from a pod that is avoided for its model, so its client should open another.
    must_end: bool,
}

impl Messages {
    /// The classes of the messages that end within `data`.
    fn read(&mut self, mut data: &[u8]) -> Vec<ResponseClass> {
        let mut classes = Vec::new();
        while !data.is_empty() {
            let wanted = match self.protocol {
                Protocol::Grpc => framed_length(&self.head).unwrap_or(PREFIX_BYTES) - self.length,
                Protocol::Http | Protocol::Metrics => memchr::memchr(b'\n', data).map_or(usize::MAX, |at| at + 1),
            };
            let (part, rest) = data.split_at(wanted.min(data.len()));
            self.head
                .extend(part.iter().take(ERROR_BYTES_MAX.saturating_sub(self.length)));
            (self.length, data) = (self.length + part.len(), rest);
            let is_complete = match self.protocol {
                Protocol::Grpc => framed_length(&self.head) == Some(self.length),
                Protocol::Http | Protocol::Metrics => part.ends_with(b"\n"),
            };
            if is_complete {
                classes.extend(self.class());
                self.head.clear();
                self.length = 0;
            }
        }
        classes
    }

    fn class(&self) -> Option<ResponseClass> {
        let error = |text: &[u8]| ResponseClass::of_error(&String::from_utf8_lossy(text), ResponseClass::Failed);
        if self.protocol != Protocol::Grpc {
            let is_event = !self.head.trim_ascii().is_empty();
            return is_event.then(|| self.head.strip_prefix(ERROR_EVENT).map_or(ResponseClass::Served, error));
        }
        let encoding = self.encoding.as_ref().filter(|_| self.head.first() != Some(&0));
        let (message, _) = inflate(encoding, self.head.get(PREFIX_BYTES..)?, ERROR_BYTES_MAX)?;
        let found = fields(&message).find(|field| field.tag == ERROR_TAG && !field.bytes.is_empty());
        Some(found.map_or(ResponseClass::Served, |field| error(field.bytes)))
    }
}

impl ResponseStream {
    pub(crate) fn new(
        client: &Client,
        assignment: PodAssignment,
        call: &Call,
        labels: &Labels,
        headers: &HeaderMap,
    ) -> Self {
        Self {
            assignment,
            call: call.clone(),
            labels: labels.clone(),
            affinity: Arc::clone(&client.affinity),
            messages: Messages {
                protocol: client.protocol,
                encoding: headers.get("grpc-encoding").cloned(),
                head: Vec::new(),
                length: 0,
            },
            answered_by: None,
            has_failed: false,
            is_counted: false,
            must_end: false,
        }
    }

    /// `is_inspected` is false for the rest of a large unary response.
    pub(crate) fn forward(self, mut body: Payload, is_inspected: bool) -> Payload {
        let Some(rest) = body.rest.take() else { return body };
        let frames = stream::unfold(Some((rest, self)), move |state| async move {
            let (mut rest, mut stream) = state?;
            let frame = tokio::select! {
                biased;
                error = ended(&stream.assignment, &stream.call, stream.must_end) => Err(error),
                frame = rest.frame() => frame?.map_err(|_| stream.assignment.connection_lost_error()),
            };
            Some(match frame {
                Ok(frame) => {
                    if is_inspected {
                        stream.inspect(&frame);
                    }
                    (Ok(frame), Some((rest, stream)))
                }
                Err(error) => {
                    if is_inspected && error != Error::Drained {
                        stream.count_error();
                    }
                    match stream.messages.protocol {
                        Protocol::Grpc => (Ok(Frame::trailers(error.trailers())), None),
                        Protocol::Http | Protocol::Metrics => (Err(io::Error::other(error)), None),
                    }
                }
            })
        });
        Payload {
            rest: Some(StreamBody::new(frames).boxed_unsync()),
            ..body
        }
    }

    fn inspect(&mut self, frame: &Frame<Bytes>) {
        let status = frame.trailers_ref().map(ResponseClass::of_trailers);
        let messages = frame
            .data_ref()
            .map(|data| self.messages.read(data))
            .unwrap_or_default();
        for class in messages
            .into_iter()
            .chain(status.filter(|it| *it != ResponseClass::Served))
        {
            let (version, is_avoided) = self.note_response(&class).unwrap_or_default();
            if class == ResponseClass::Served {
                self.answered_by = Some(version);
                continue;
            }
            let opinion = match self.answered_by {
                Some(earlier) if earlier != version => Opinion::AfterUpdate,
                _ if self.has_failed => Opinion::Further,
                _ => Opinion::Only,
            };
            self.record(&class, opinion);
            if class.is_error() {
                self.count_error();
            }
            self.has_failed |= class.is_comparable_error();
            self.must_end |= is_avoided && class.is_failure() && self.messages.protocol == Protocol::Grpc;
        }
    }

    /// Returns the version that the pod serves, and whether a new stream would go elsewhere.
    fn note_response(&self, class: &ResponseClass) -> Option<(u64, bool)> {
        let (mut table, now) = (self.assignment.router.table(), Clock.now());
        let (address, model) = (self.assignment.address, self.call.model.as_deref()?);
        let is_avoided = class.is_failure() && table.is_avoided(address, model);
        let pod = table.pods.get_mut(&address)?;
        let (record, attempt) = (
            pod.records.get_mut(model)?,
            pod.in_flight.get_mut(&self.assignment.attempt_id)?,
        );
        if *class == ResponseClass::Served {
            record.progressed(now);
            attempt.first_response.get_or_insert_with(|| now.since(attempt.begun));
        }
        Some((record.version, is_avoided))
    }

    fn record(&self, class: &ResponseClass, opinion: Opinion) {
        let mut affinity = self.affinity.lock().unwrap_or_else(PoisonError::into_inner);
        self.assignment
            .record(&self.call, class, opinion, &mut affinity.failures);
    }

    fn count_error(&mut self) {
        if !std::mem::replace(&mut self.is_counted, true) {
            self.assignment.router.metrics.failed(&self.labels);
        }
    }
}

impl Drop for ResponseStream {
    fn drop(&mut self) {
        if self.answered_by.is_some() && !self.has_failed {
            self.record(&ResponseClass::Served, Opinion::Only);
        }
    }
}

/// Resolves when a stream must end. One that outlasts the first stage of a drain could meet a half-finished rollout.
async fn ended(assignment: &PodAssignment, call: &Call, is_failing: bool) -> Error {
    if is_failing {
        return Error::Failing;
    }
    loop {
        let changed = assignment.router.changed.notified();
        let is_closed = assignment.router.with_pod(assignment.address, |pod| {
            pod.drain()
                .is_some_and(|drain| drain.stage == DrainStage::Calls && drain.covers(call.model.as_deref()))
        });
        if call.kind == Kind::Stream && is_closed == Some(true) {
            return Error::Drained;
        }
        changed.await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_found_however_the_stream_is_split() {
        let large = [b"\0\0\0\x10\x03\x12\x80\x20".as_slice(), &[0x0a; 4096]].concat();
        let grpc = [&large, b"\0\0\0\0\0".as_slice(), b"\0\0\0\0\x06\x0a\x04boom"].concat();
        let events = b"data: {\"OUT\":\"data: {\\\"error\\\":\"}\n\ndata: {}\n\ndata: {\"error\":\"boom\"}\n\n";
        for (protocol, bytes) in [(Protocol::Grpc, grpc.as_slice()), (Protocol::Http, events)] {
            for size in [1, 2, 7, 4096, usize::MAX] {
                let mut messages = Messages {
                    protocol,
                    encoding: None,
                    head: Vec::new(),
                    length: 0,
                };
                let classes = Vec::from_iter(bytes.chunks(size).flat_map(|chunk| messages.read(chunk)));
                let expected = [ResponseClass::Served, ResponseClass::Served, ResponseClass::Failed];
                assert_eq!(classes, expected, "{protocol:?} in chunks of {size}");
            }
        }
    }
}
