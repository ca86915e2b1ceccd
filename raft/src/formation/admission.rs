//! The leader's side of joining the Raft group: assigns a new id to a supervisor with an empty disk, then makes it a
//! voter. It replaces the voter of the same name or, under a new name, a dead one that is no longer configured.
//!
//! Rule: the name must be configured, and no live member at another address may hold it. The new id is derived from a
//! committed log index. Invariant: no id is assigned twice, even by different leaders.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::timeout;

use super::retirement::Roster;
use crate::config::VOTERS_MAX;
use crate::net::{AdmitRequest, ErrorCode, JoinRequest, JoinResponse, WireError};
use crate::node::{Inner, MemberError};
use crate::types::{Member, RaftId};

/// Timeout for committing a blank entry, which takes milliseconds when there is a quorum.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// Assigns an id that was never used: `VOTERS_MAX` plus the index of a newly committed blank entry.
pub(crate) async fn join(inner: &Inner, request: JoinRequest) -> Result<JoinResponse, WireError> {
    let raft = inner.require_leader().map_err(to_wire_error)?;
    let identity = inner.identity().ok_or_else(|| to_wire_error(MemberError::NotReady))?;
    check_name(inner, &request.member)?;
    let written = timeout(WRITE_TIMEOUT, raft.write_blank())
        .await
        .map_err(|_| WireError::new(ErrorCode::NotReady, "no quorum answers; try again"))?
        .map_err(|error| WireError::new(ErrorCode::NotReady, error.to_string()))?;
    Ok(JoinResponse {
        cluster_id: identity.cluster_id.clone(),
        node_id: VOTERS_MAX as RaftId + written.log_id.index,
    })
}

/// Makes a joined supervisor a voter and removes its previous ids or its predecessor. Idempotent.
pub(crate) async fn admit(inner: &Inner, request: AdmitRequest) -> Result<(), WireError> {
    let raft = inner.require_leader().map_err(to_wire_error)?;
    let AdmitRequest { node_id, member } = request;
    let members = inner.members();
    let known = members.iter().find(|(id, _)| *id == node_id);
    if let Some((_, known)) = known
        && known.name != member.name
    {
        let message = format!("id {node_id} belongs to `{}`", known.name);
        return Err(WireError::new(ErrorCode::NameInUse, message));
    }
    let mut former: BTreeSet<RaftId> = members
        .iter()
        .filter(|(id, other)| other.name == member.name && *id != node_id)
        .map(|(id, _)| *id)
        .collect();
    if inner.is_voter_in_final_config(node_id) {
        return Ok(());
    }
    check_name(inner, &member)?;
    if known.is_none() {
        inner.add_learner(node_id, member).await.map_err(to_wire_error)?;
    }
    inner.catch_up(node_id).await.map_err(to_wire_error)?;
    if !raft.voter_ids().any(|id| id == node_id || former.contains(&id)) {
        let predecessor = Roster::observe(inner).await.predecessor();
        former.extend(predecessor.map_err(|error| WireError::new(ErrorCode::NotReady, error.to_string()))?);
    }
    inner.swap_voter(&former, node_id).await.map_err(to_wire_error)?;
    tracing::info!(node_id, ?former, "a supervisor was admitted under a new id");
    let members = inner.members();
    inner
        .peers
        .retain(|addr| members.iter().any(|(_, member)| member.raft_addr == addr));
    Ok(())
}

/// Checks that the name is configured and that no live member at another address holds it.
fn check_name(inner: &Inner, member: &Member) -> Result<(), WireError> {
    if !inner.config.declares(&member.name) {
        let message = format!(
            "no supervisor `{}` is configured at the leader `{}`; add it to the list there",
            member.name, inner.config.name
        );
        return Err(WireError::new(ErrorCode::UnknownName, message));
    }
    let holder = inner.members().into_iter().find(|(id, other)| {
        // A member at the same address is this supervisor's previous process, which is dead even if it responded
        // recently.
        other.name == member.name && inner.is_alive(*id) && other.raft_addr != member.raft_addr
    });
    match holder {
        None => Ok(()),
        Some((id, other)) => Err(WireError::new(
            ErrorCode::NameInUse,
            format!(
                "`{}` is alive at {} under id {id}; stop one of the two",
                other.name, other.raft_addr
            ),
        )),
    }
}

fn to_wire_error(error: MemberError) -> WireError {
    let message = error.to_string();
    let code = match &error {
        MemberError::NotLeader { .. } => ErrorCode::NotLeader,
        MemberError::Stopped(_) => ErrorCode::Stopped,
        MemberError::NotReady
        | MemberError::UnknownId(_)
        | MemberError::NoSuccessor
        | MemberError::Refused(_)
        | MemberError::Timeout(_) => ErrorCode::NotReady,
    };
    let leader = match error {
        MemberError::NotLeader { leader } => leader.map(|(_, member)| member),
        MemberError::NotReady
        | MemberError::UnknownId(_)
        | MemberError::NoSuccessor
        | MemberError::Refused(_)
        | MemberError::Timeout(_)
        | MemberError::Stopped(_) => None,
    };
    WireError {
        leader,
        ..WireError::new(code, message)
    }
}
