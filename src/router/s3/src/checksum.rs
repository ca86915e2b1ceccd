//! Verifies the `x-amz-checksum-…` header of an upload. SeaweedFS checks only the trailer of an `aws-chunked` body.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use crc_fast::CrcAlgorithm;
use http::HeaderValue;
use sha1::Sha1;
use sha2::{Digest as _, Sha256};

use crate::request::{Kind, RequestInfo};

/// The checksum of a body so far, and the value that the client has announced.
pub(super) struct Checksum {
    state: State,
    expected: HeaderValue,
}

enum State {
    /// With the length of the value in bytes.
    Crc(Box<crc_fast::Digest>, usize),
    Sha1(Sha1),
    Sha256(Sha256),
}

impl Checksum {
    /// None unless the request has a checksum of its plain body.
    pub(super) fn of(request_info: &RequestInfo) -> Option<Self> {
        let headers = &request_info.head.headers;
        if !matches!(request_info.kind, Kind::Put | Kind::Part) || headers.contains_key("x-amz-decoded-content-length")
        {
            return None;
        }
        let crc = |algorithm, bytes| State::Crc(Box::new(crc_fast::Digest::new(algorithm)), bytes);
        headers.iter().find_map(|(name, value)| {
            let state = match name.as_str().strip_prefix("x-amz-checksum-")? {
                "crc32" => crc(CrcAlgorithm::Crc32IsoHdlc, 4),
                "crc32c" => crc(CrcAlgorithm::Crc32Iscsi, 4),
                "crc64nvme" => crc(CrcAlgorithm::Crc64Nvme, 8),
                "sha1" => State::Sha1(Sha1::new()),
                "sha256" => State::Sha256(Sha256::new()),
                _ => return None,
            };
            Some(Self {
                state,
                expected: value.clone(),
            })
        })
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        match &mut self.state {
            State::Crc(state, _) => crc_fast::Digest::update(state, bytes),
            State::Sha1(state) => state.update(bytes),
            State::Sha256(state) => state.update(bytes),
        }
    }

    pub(super) fn matches(self) -> bool {
        let actual = match self.state {
            State::Crc(state, bytes) => STANDARD.encode(&crc_fast::Digest::finalize(&state).to_be_bytes()[8 - bytes..]),
            State::Sha1(state) => STANDARD.encode(state.finalize()),
            State::Sha256(state) => STANDARD.encode(state.finalize()),
        };
        self.expected == actual
    }
}
