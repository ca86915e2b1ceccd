//! Builders of agent reports for each node state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::mariadb::{
    Admission, AgentReport, IoThread, LeaseKind, ProbeFacts, Progress, ProxyState, ServerFacts, ServerState,
};
use quorate_model::{Epoch, Incarnation, RouterId};

use super::{node, set};

pub(crate) fn incarnation(name: &str) -> Incarnation {
    Incarnation::new(format!("dir-{name}"))
}

pub(crate) fn server_id(name: &str) -> u32 {
    name.trim_start_matches('m').parse().unwrap()
}

fn report(name: &str, epoch: u64, progress: Progress, position: &str) -> AgentReport {
    let position = set(position);
    AgentReport {
        node: node(name),
        incarnation: incarnation(name),
        server_id: server_id(name),
        boot_nonce: 1,
        seq: 1,
        promised: Epoch(epoch),
        fenced: Epoch(epoch),
        proxy_state: ProxyState::Closed,
        accepts_acks_from: BTreeSet::new(),
        admitted: Admission::default(),
        server: ServerState::Running {
            facts: ServerFacts {
                binlog_pos: position.clone(),
                binlog_state: position.clone(),
                applied: position.clone(),
                received: position,
                read_only: true,
                applier_running: true,
                ..ServerFacts::default()
            },
            age: Duration::ZERO,
        },
        progress,
        vouch: true,
        pristine: false,
        source_silence: None,
        probes: ProbeFacts::default(),
        lease: LeaseKind::None,
        final_binlog: None,
        order_index: 0,
        wants_handover: false,
        findings: Vec::new(),
        uniform_settings: BTreeMap::new(),
        version: None,
        data_bytes: 0,
        reclaimable_bytes: 0,
        links: Vec::new(),
        clock: None,
        unreachable: [].into(),
        rebuild: None,
    }
}

/// A pristine node whose server runs behind the boot gate.
pub(crate) fn gated(name: &str) -> AgentReport {
    let mut report = report(name, 0, Progress::Revoked { epoch: Epoch(0) }, "");
    report.pristine = true;
    report
}

pub(crate) fn revoked(name: &str, epoch: u64, position: &str) -> AgentReport {
    report(name, epoch, Progress::Revoked { epoch: Epoch(epoch) }, position)
}

pub(crate) fn following(name: &str, epoch: u64, source: &str, position: &str) -> AgentReport {
    let progress = Progress::Following {
        epoch: Epoch(epoch),
        source: node(source),
    };
    let mut report = report(name, epoch, progress, position);
    report.source_silence = Some(Duration::ZERO);
    if let ServerState::Running { facts, .. } = &mut report.server {
        facts.io_thread = IoThread::Yes;
    }
    report
}

pub(crate) fn serving(name: &str, epoch: u64, position: &str, ackable: &[&str]) -> AgentReport {
    let mut report = report(name, epoch, Progress::Serving { epoch: Epoch(epoch) }, position);
    report.proxy_state = ProxyState::Open { epoch: Epoch(epoch) };
    report.accepts_acks_from = ackable.iter().map(|name| node(name)).collect();
    report.admitted = Admission::Named([RouterId::new("r1")].into());
    report.lease = LeaseKind::Supervisors;
    if let ServerState::Running { facts, .. } = &mut report.server {
        facts.semi_sync_primary_on = true;
        facts.read_only = false;
    }
    report
}

pub(crate) fn ready(name: &str, epoch: u64, barrier: &str, ackable: &[&str]) -> AgentReport {
    let mut report = serving(name, epoch, barrier, ackable);
    report.progress = Progress::Ready {
        epoch: Epoch(epoch),
        epoch_row: barrier.parse().unwrap(),
    };
    report.proxy_state = ProxyState::Replicas { epoch: Epoch(epoch) };
    report.lease = LeaseKind::None;
    report
}
