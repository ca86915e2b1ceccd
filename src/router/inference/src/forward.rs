//! Forwards one call to a pod, and retries it where that is safe.
//!
//! An unsent call is always retried. A stateless one is retried once if its pod declined it or was ejected for not
//! responding, but never after the pod closed the connection: the call may have crashed Triton. A unary response is
//! buffered too, so the client sees only one attempt.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::stream;
use http::header::{CONNECTION, EXPECT, TRANSFER_ENCODING, UPGRADE};
use http::request::Parts;
use http::{HeaderMap, Request, Response, Version};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Frame, Incoming};
use quorate_api::clock::Clock;
use quorate_api::inference::DrainStage;
use quorate_model::Moment;
use tokio::time::sleep;

use crate::answer::ResponseClass;
use crate::body::Payload;
use crate::call::{Call, Kind, Protocol};
use crate::error::Error;
use crate::metrics::Labels;
use crate::route::{InferenceRouter, PodAssignment};
use crate::table::{Affinity, NoPodReason};
use crate::upstream::Failure;

/// The longest wait for a drained pod: two loads at the syncer's default timeout.
const DRAIN_WAIT: Duration = Duration::from_mins(20);
/// The longest wait of a call that runs no model. It covers the first probes of a new router.
const READ_WAIT: Duration = Duration::from_secs(2);
/// Before a pod that failed a call is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// One client connection.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) router: Arc<InferenceRouter>,
    pub(crate) protocol: Protocol,
    pub(crate) calls_max: usize,
    pub(crate) affinity: Mutex<Affinity>,
}

/// One call. Dropping it records its metrics, also when the client gives up.
struct ForwardedCall<'a> {
    client: &'a Client,
    call: Call,
    begun: Moment,
    /// Since when it has been without a pod, not counting drains.
    waiting_since: Moment,
    tried: Vec<SocketAddr>,
    labels: Labels,
    is_error: bool,
}

impl Client {
    pub(crate) async fn forward(&self, request: Request<Incoming>) -> Result<Response<Payload>, Error> {
        let (mut parts, body) = request.into_parts();
        let mut call = Call::of_path(self.protocol, parts.uri.path());
        let Some(_slot) = self.router.calls.try_acquire(self.calls_max) else {
            drop(ForwardedCall::new(self, call));
            return Err(Error::Overloaded);
        };
        let body = match (self.protocol, call.kind) {
            (Protocol::Grpc, Kind::Stream) => Payload::first_message(body).await,
            // An unknown method may be a stream.
            (Protocol::Grpc, Kind::Other) => Ok(Payload::streamed(body)),
            _ => self.router.budget.read(body, self.protocol).await,
        };
        let body = body.map_err(|_| Error::IncompleteRequest)?;
        call.read_body(self.protocol, &parts.headers, &body.head, body.rest.is_none());
        if self.protocol != Protocol::Grpc {
            parts.version = Version::HTTP_11;
            remove_hop_headers(&mut parts.headers);
        }
        let mut forwarded_call = ForwardedCall::new(self, call);
        let result = forwarded_call.run(&parts, body).await;
        forwarded_call.is_error |= result.is_err();
        result
    }

    fn affinity(&self) -> MutexGuard<'_, Affinity> {
        self.affinity.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<'a> ForwardedCall<'a> {
    fn new(client: &'a Client, call: Call) -> Self {
        let is_known = |model: &Arc<str>| client.router.table().pods.values().any(|pod| pod.has_model(model));
        let labels = Labels {
            model: call.model.clone().filter(is_known).unwrap_or_default(),
            pod: Arc::default(),
        };
        let begun = Clock.now();
        Self {
            client,
            call,
            begun,
            waiting_since: begun,
            tried: Vec::new(),
            labels,
            is_error: true,
        }
    }

    async fn run(&mut self, parts: &Parts, mut body: Payload) -> Result<Response<Payload>, Error> {
        let (is_buffered, is_read) = (body.rest.is_none(), self.call.kind == Kind::Read);
        let mut has_retry = is_buffered && (is_read || (self.call.kind == Kind::Infer && self.call.sequence.is_none()));
        loop {
            let assignment = self.wait_for_pod().await?;
            let result = self.attempt(&assignment, parts, &mut body).await;
            let was_sent = !matches!(result, Err(Failure::NotSent));
            match result {
                Ok(response) => {
                    let (answer, is_declined) = self.classify_response(&assignment, &response);
                    if !(has_retry && is_declined && self.has_alternative(assignment.address)) {
                        self.is_error = answer.is_error();
                        return match answer {
                            ResponseClass::CachedFailure => Err(Error::CachedFailure),
                            _ => Ok(response
                                .map(|body| stream_response(body, assignment, &self.call, self.client.protocol))),
                        };
                    }
                }
                Err(Failure::NotSent) if is_buffered || body.rest.is_some() => {}
                Err(_)
                    if has_retry && (is_read || (assignment.policy.may_repeat && assignment.upstream.is_ejected())) => {
                }
                Err(_) => return Err(connection_lost_error(&assignment)),
            }
            if was_sent {
                (has_retry, self.waiting_since) = (false, Clock.now());
            }
            self.give_up_on(assignment).await?;
        }
    }

    async fn wait_for_pod(&mut self) -> Result<PodAssignment, Error> {
        let router = &self.client.router;
        loop {
            let changed = router.changed.notified();
            let result = router.assignment(&self.call, &mut self.client.affinity(), &self.tried);
            self.is_error = result.is_err();
            self.labels.pod = result
                .as_ref()
                .map(|assignment| Arc::clone(&assignment.pod))
                .unwrap_or_default();
            match result {
                Ok(assignment) => return Ok(assignment),
                Err(NoPodReason::SequenceLost) => return Err(Error::SequenceLost),
                Err(NoPodReason::Draining) if Clock.now().since(self.begun) < DRAIN_WAIT => {
                    self.waiting_since = Clock.now();
                }
                Err(NoPodReason::Draining | NoPodReason::NoPod) => self.check_deadline()?,
            }
            changed.await;
        }
    }

    fn check_deadline(&self) -> Result<(), Error> {
        let limit = if self.call.is_inference() {
            Duration::from_millis(self.client.router.config.wait_ms)
        } else {
            READ_WAIT
        };
        (Clock.now().since(self.waiting_since) < limit)
            .then_some(())
            .ok_or(Error::NoServer)
    }

    async fn attempt(
        &self,
        assignment: &PodAssignment,
        parts: &Parts,
        body: &mut Payload,
    ) -> Result<Response<Payload>, Failure> {
        let protocol = self.client.protocol;
        let mut connection = assignment
            .upstream
            .connect(protocol)
            .await
            .map_err(|_| Failure::NotSent)?;
        let response = connection
            .send(Request::from_parts(parts.clone(), body.for_attempt()))
            .await?;
        let (mut parts, body) = response.into_parts();
        let body = match (protocol, self.call.kind) {
            (_, Kind::Stream) | (Protocol::Grpc, Kind::Other) => Payload::streamed(body),
            _ => assignment
                .router
                .budget
                .read(body, protocol)
                .await
                .map_err(|_| Failure::NoAnswer)?,
        };
        if protocol != Protocol::Grpc {
            remove_hop_headers(&mut parts.headers);
        }
        if protocol == Protocol::Http && body.rest.is_none() {
            assignment.upstream.give_back(connection);
        }
        Ok(Response::from_parts(parts, body))
    }

    /// Classifies a response, and returns whether the call may be retried at another pod.
    fn classify_response(&self, assignment: &PodAssignment, response: &Response<Payload>) -> (ResponseClass, bool) {
        let answer = ResponseClass::of(
            self.client.protocol,
            response,
            assignment.policy.is_cached && self.call.is_inference(),
        );
        let was_dead = assignment
            .router
            .with_pod(assignment.address, |pod| pod.record(&self.call, &answer, Clock.now()));
        // A model can return any status itself, after its side effects. One that the pod does not list has not run.
        let is_safe = assignment.policy.may_repeat || self.call.kind == Kind::Read;
        let is_declined = match answer {
            ResponseClass::Served | ResponseClass::Failed => false,
            ResponseClass::NotFound => is_safe || self.labels.model.is_empty(),
            ResponseClass::Unavailable | ResponseClass::CachedFailure => is_safe,
            ResponseClass::DeadWorker(_) => is_safe && was_dead == Some(true),
        };
        (answer, is_declined)
    }

    fn has_alternative(&self, address: SocketAddr) -> bool {
        let affinity = *self.client.affinity();
        self.client.router.table().choose(&self.call, affinity, &[address]) != Ok(address)
    }

    async fn give_up_on(&mut self, assignment: PodAssignment) -> Result<(), Error> {
        if self.call.is_inference() {
            assignment.router.metrics.retried(&self.labels);
        }
        if !self.tried.contains(&assignment.address) {
            self.tried.push(assignment.address);
            return Ok(());
        }
        drop(assignment);
        sleep(RETRY_PAUSE).await;
        self.check_deadline()
    }
}

impl Drop for ForwardedCall<'_> {
    fn drop(&mut self) {
        if self.call.is_inference() {
            self.client
                .router
                .metrics
                .finished(&self.labels, Clock.now().since(self.begun), self.is_error);
        }
    }
}

fn connection_lost_error(assignment: &PodAssignment) -> Error {
    if assignment.upstream.is_ejected() {
        Error::Ejected
    } else {
        Error::Crashed
    }
}

/// Keeps the call counted as in flight until the unbuffered rest of its response has ended, and gives a gRPC client the
/// reason if it breaks off.
fn stream_response(mut body: Payload, assignment: PodAssignment, call: &Call, protocol: Protocol) -> Payload {
    let Some(rest) = body.rest.take() else { return body };
    let frames = stream::unfold(Some((rest, assignment, call.clone())), move |state| async move {
        let (mut rest, assignment, call) = state?;
        let frame = tokio::select! {
            frame = rest.frame() => frame?.map_err(|_| connection_lost_error(&assignment)),
            () = drained(&assignment, &call) => Err(Error::Drained),
        };
        Some(match frame {
            Ok(frame) => (Ok(frame), Some((rest, assignment, call))),
            Err(error) if protocol == Protocol::Grpc => (Ok(Frame::trailers(error.trailers())), None),
            Err(error) => (Err(io::Error::other(error)), None),
        })
    });
    Payload {
        rest: Some(StreamBody::new(frames).boxed_unsync()),
        ..body
    }
}

/// Resolves when a stream has outlasted the first stage of a drain. Its later requests could otherwise meet a half-finished rollout.
async fn drained(assignment: &PodAssignment, call: &Call) {
    loop {
        let changed = assignment.router.changed.notified();
        let is_closed = assignment.router.with_pod(assignment.address, |pod| {
            pod.drain()
                .is_some_and(|drain| drain.stage == DrainStage::Calls && drain.covers(call.model.as_deref()))
        });
        if call.kind == Kind::Stream && is_closed == Some(true) {
            return;
        }
        changed.await;
    }
}

fn remove_hop_headers(headers: &mut HeaderMap) {
    for name in [CONNECTION, EXPECT, TRANSFER_ENCODING, UPGRADE] {
        headers.remove(name);
    }
}
