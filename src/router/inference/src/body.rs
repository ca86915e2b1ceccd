//! Bodies, which are buffered as far as the memory budget allows and streamed beyond that.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use http_body_util::BodyExt as _;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::call::Protocol;
use crate::protobuf::framed_length;

/// This much of every body is buffered outside the budget, so that its model and parameters can be read.
const HEAD_BYTES: usize = 16 << 10;
/// A body that stalls for this long frees its memory.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The memory for all buffered bodies.
#[derive(Debug)]
pub(crate) struct MemoryBudget {
    bytes: Arc<Semaphore>,
    body_max: usize,
}

/// A request or response body: first `head`, then `rest` or `trailers`.
#[derive(Debug, Default)]
pub(crate) struct Payload {
    pub(crate) head: Bytes,
    pub(crate) trailers: Option<HeaderMap>,
    pub(crate) rest: Option<UnsyncBoxBody<Bytes, io::Error>>,
}

/// Counts against the budget until its last byte is written.
#[derive(Default)]
struct Buffer {
    bytes: Vec<u8>,
    permit: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl MemoryBudget {
    pub(crate) fn new(mib: usize) -> Self {
        Self {
            bytes: Arc::new(Semaphore::new(mib << 20)),
            body_max: mib << 18,
        }
    }

    /// Reads a body to its end, if it fits.
    pub(crate) async fn read(&self, mut body: Incoming, protocol: Protocol) -> io::Result<Payload> {
        let (mut buffer, mut payload) = (Buffer::default(), Payload::default());
        let mut declared = body.size_hint().exact().and_then(|length| usize::try_from(length).ok());
        while !body.is_end_stream() {
            // A gRPC server may send its headers long before the model has finished.
            let frame = if buffer.bytes.is_empty() && protocol == Protocol::Grpc {
                body.frame().await
            } else {
                timeout(STALL_TIMEOUT, body.frame()).await?
            };
            let Some(frame) = frame else { break };
            match frame.map_err(io::Error::other)?.into_data() {
                Ok(data) => {
                    if protocol == Protocol::Grpc && buffer.bytes.is_empty() {
                        declared = framed_length(&data);
                    }
                    if !self.append(&mut buffer, &data, declared.unwrap_or_default()) {
                        payload = Payload::streamed(body);
                        break;
                    }
                }
                Err(frame) => payload.trailers = frame.into_trailers().ok(),
            }
        }
        Ok(Payload {
            head: Bytes::from_owner(buffer),
            ..payload
        })
    }

    /// Returns whether more may be buffered. Only received bytes are charged, so a declared length takes nothing from other calls.
    fn append(&self, buffer: &mut Buffer, data: &[u8], declared: usize) -> bool {
        if declared <= self.body_max {
            buffer.bytes.reserve_exact(declared.saturating_sub(buffer.bytes.len()));
        }
        buffer.bytes.extend_from_slice(data);
        if buffer.bytes.len() <= HEAD_BYTES {
            return true;
        }
        let length = u32::try_from(data.len()).unwrap_or(u32::MAX);
        let Ok(mut permit) = Arc::clone(&self.bytes).try_acquire_many_owned(length) else {
            return false;
        };
        if let Some(earlier) = buffer.permit.take() {
            permit.merge(earlier);
        }
        buffer.permit = Some(permit);
        declared.max(buffer.bytes.len()) <= self.body_max
    }
}

impl Payload {
    pub(crate) fn of(bytes: impl Into<Bytes>) -> Self {
        Self {
            head: bytes.into(),
            ..Self::default()
        }
    }

    pub(crate) fn streamed(body: Incoming) -> Self {
        Self {
            rest: (!body.is_end_stream()).then(|| body.map_err(io::Error::other).boxed_unsync()),
            ..Self::default()
        }
    }

    /// Reads the beginning of a gRPC stream's first message. A client may open a stream long before it uses it.
    pub(crate) async fn first_message(mut body: Incoming) -> io::Result<Self> {
        let mut head = Vec::new();
        while framed_length(&head).is_none_or(|length| head.len() < length.min(HEAD_BYTES)) {
            let Some(frame) = body.frame().await else { break };
            head.extend_from_slice(&frame.map_err(io::Error::other)?.into_data().unwrap_or_default());
        }
        Ok(Self {
            head: head.into(),
            ..Self::streamed(body)
        })
    }

    /// The body for one attempt. A complete one stays available for the next.
    pub(crate) fn for_attempt(&mut self) -> Self {
        if self.rest.is_some() {
            return std::mem::take(self);
        }
        Self {
            head: self.head.clone(),
            trailers: self.trailers.clone(),
            rest: None,
        }
    }
}

impl Body for Payload {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if !self.head.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(std::mem::take(&mut self.head)))));
        }
        match &mut self.rest {
            Some(rest) => Pin::new(rest).poll_frame(context),
            None => Poll::Ready(self.trailers.take().map(Frame::trailers).map(Ok)),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.head.is_empty() && self.trailers.is_none() && self.rest.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        match (&self.rest, &self.trailers) {
            (None, None) => SizeHint::with_exact(self.head.len() as u64),
            _ => SizeHint::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_bodies_share_the_budget_and_small_ones_always_fit() {
        let (budget, quarter) = (MemoryBudget::new(1), vec![0; 1 << 18]);
        let mut buffers: [Buffer; 5] = Default::default();
        assert_eq!(
            buffers.each_mut().map(|it| budget.append(it, &quarter, 0)),
            [true, true, true, true, false]
        );
        assert!(budget.append(&mut Buffer::default(), &[0; HEAD_BYTES], 0));
        drop(buffers);
        assert!(budget.append(&mut Buffer::default(), &quarter, 0));
        assert!(!budget.append(&mut Buffer::default(), &quarter, usize::MAX));
    }
}
