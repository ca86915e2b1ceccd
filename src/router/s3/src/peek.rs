//! A request body whose beginning can be read before it is forwarded.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame, Incoming};

#[derive(Debug)]
pub(super) struct Peeked {
    pub(super) start: BytesMut,
    rest: Incoming,
}

impl Peeked {
    /// Reads at least `bytes`, unless the body is shorter.
    pub(super) async fn read(mut rest: Incoming, bytes: usize) -> hyper::Result<Self> {
        let mut start = BytesMut::new();
        while start.len() < bytes
            && let Some(frame) = rest.frame().await
        {
            start.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
        Ok(Self { start, rest })
    }
}

impl Body for Peeked {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        if self.start.is_empty() {
            return Pin::new(&mut self.rest).poll_frame(context);
        }
        Poll::Ready(Some(Ok(Frame::data(self.start.split().freeze()))))
    }

    fn is_end_stream(&self) -> bool {
        self.start.is_empty() && self.rest.is_end_stream()
    }
}
