//! What a finding waits for, or asks of the operator.

use std::fmt::{self, Display, Formatter};

use crate::redis::diagnosis::{Awaited, LostMaster, Remedy};
use crate::redis::ineligibility::NoCandidate;
use crate::redis::named_node::NamedNode;

/// Completes "wait for".
impl Display for Awaited {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ClusterStateOk => "its cluster state to recover; Redis takes up to five seconds",
            Self::ReplyOrConfirmedFailure => "it to respond, or other nodes to confirm the failure",
            Self::ElectionOrBusRecovery => "Redis to elect its replica, or its bus port to become reachable",
            Self::FailFlagExpiry => "twice the node timeout, after which they clear the flag",
            Self::ReplicaCatchUp => "it to catch up with its master",
            Self::AllShardsReplicated => "every master to have a replica in sync; then two replicas swap their masters",
            Self::MigrationEnd => "the command or supervisor that runs the migration",
            Self::EligibleSuccessor => "a replica that is in sync and not in maintenance; do not stop the master yet",
            Self::Handover => "the move to a better host, which follows within seconds if the fault lasts",
            Self::MoveInterval(interval) => {
                return write!(
                    f,
                    "{} minutes to pass since a master last left its host or its replica's; or run `quorate \
                     redis switchover`",
                    interval.as_secs() / 60
                );
            }
            Self::TargetOrSuccessor(target) => {
                return write!(f, "{target} or its successor: some of the keys are there");
            }
            Self::MaintenanceEnd(node) => return write!(f, "the maintenance of {node} to end"),
        })
    }
}

impl Display for Remedy {
    #[expect(clippy::too_many_lines, reason = "one message for each variant")]
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::StopCopiedServer => f.write_str(
                "stop the server that was started from a copy of the other's data directory, or list nodes of one \
                 cluster only",
            ),
            Self::ListOneCluster => f.write_str("list nodes of one cluster only: merging two clusters deletes data"),
            Self::RestoreMajority => f.write_str(
                "start the servers that are down, or check the network; repairs need at least half of the nodes",
            ),
            Self::CreateCluster => f.write_str("form the cluster with `quorate redis create`"),
            Self::RecoverMaster { master, state, why } => recover_master(f, master, *state, why),
            Self::SatisfyMinReplicas => f.write_str(
                "start its replica, or CONFIG SET min-replicas-to-write 0. With `--fence-writes` its agent does that, \
                 unless it hangs (`kill -CONT`) or reaches too few nodes",
            ),
            Self::FreeDiskAndRewriteAof => f.write_str(
                "free space on its disk, then run BGREWRITEAOF on it. Migrate no slots until then: it exits if it \
                 cannot write `nodes.conf`",
            ),
            Self::AddCapacityOrUnpause => f.write_str(
                "add memory (CONFIG SET maxmemory) or disk space, or migrate some of its slots with `quorate redis \
                 reshard`; end a pause with CLIENT UNPAUSE",
            ),
            Self::FreeDisk { handover_percent } => write!(
                f,
                "free disk space, or enlarge the volume. At {handover_percent} % a master fails over to a replica \
                 with free space"
            ),
            Self::CheckRouterNetwork => f.write_str(
                "check the network and firewalls between those routers and the master. It hands over only to a \
                 replica in sync, and only if most routers miss the master and reach that replica",
            ),
            Self::CheckDisk => f.write_str(
                "check the disk and the host's kernel log. A master hands over only to a replica that is in sync and \
                 has a fast disk",
            ),
            Self::AlignMasterCredentials => f.write_str(
                "give it the password that the other servers have, or name an account that may run CLUSTER, INFO and \
                 PING: --user and --password-file, for supervisors `user` and `password_file`",
            ),
            Self::AlignReplicaCredentials => f.write_str(
                "give it the password that the other servers have (CONFIG SET requirepass and masterauth, and in its \
                 configuration file), or name an account that may run CLUSTER, INFO and PING: --user, --password-file",
            ),
            Self::CheckCertificatesAndClocks => f.write_str(
                "compare the clocks of its host and this one, since a wrong date makes valid certificates fail. Then \
                 check both certificates' expiry, CA and names, and that the port uses TLS",
            ),
            Self::RaiseMaxClients => f.write_str(
                "stop the application that holds its connections, or raise `maxclients` and the limit on open files. \
                 Cluster bus connections count too",
            ),
            Self::AlignUsers => f.write_str(
                "repeat their `ACL SETUSER` or `ACL DELUSER` through a router, which reaches every server. Agents \
                 copy such changes within seconds, but not users from configuration files: make those equal on all \
                 servers",
            ),
            Self::CheckReplication => f.write_str(
                "see the replica's log; check `masterauth`, `masteruser`, the network, disk space and \
                 `repl-backlog-size`",
            ),
            Self::RestartOrAddReplica => f.write_str("restart its replica, or add one with `quorate redis add`"),
            Self::AddReplicaOnOtherMachine => f.write_str("add a replica on another machine with `quorate redis add`"),
            Self::RunUnderAgent => f.write_str(
                "start each server with `quorate redis serve --fence-writes -- redis-server …`, and let clients use \
                 a router",
            ),
            Self::DisableFullCoverage => {
                f.write_str("set it to `no` with `CONFIG SET`, and in each server's configuration")
            }
            Self::PreserveNonMember { master, slots } => write!(
                f,
                "delete nothing: it may have the only copy of slots {slots}. If it was {master}, it can get that name \
                 back: see \"A master that has lost its name\" in docs/redis.md"
            ),
            Self::EmptyAndAddNonMember { address } => write!(
                f,
                "if it was a member, the cluster has its data except for unreplicated writes: run `quorate redis add \
                 --delete-its-data {address} NODE`, with any other node as NODE. If it belongs to another cluster, \
                 stop listing it"
            ),
            Self::RestartOrRemoveNode => {
                f.write_str("restart it; if it is permanently lost, run `quorate redis remove`")
            }
            Self::AssignSlotsOrRemove => {
                f.write_str("assign it slots with `quorate redis rebalance`, or remove it with `quorate redis remove`")
            }
            Self::StartPossibleKeyHolder(node) => write!(f, "start {node} first: it may have their keys"),
            Self::ChooseKeyHolder { slot, one, other } => write!(
                f,
                "{one} and {other} both have keys of slot {slot}: run CLUSTER ADDSLOTS on the node with the correct \
                 keys"
            ),
            Self::ProvideMaster => f.write_str("there is no master to assign them to"),
            Self::RestartOrRemoveTarget(target) => write!(
                f,
                "restart it with its data. Only if the data is permanently lost, run `quorate redis remove {target}`, \
                 which discards those keys"
            ),
        }
    }
}

fn recover_master(f: &mut Formatter<'_>, master: &NamedNode, state: LostMaster, why: &NoCandidate) -> fmt::Result {
    match state {
        LostMaster::Frozen => write!(
            f,
            "resume the stopped process of {master} (`kill -CONT`), or restart it with its data"
        ),
        LostMaster::Displaced => write!(
            f,
            "a different node answers at the address of {master}, as after a disk loss. If its data still exists, \
             start it with that data (see any `node.stray` finding)"
        ),
        LostMaster::Down => write!(
            f,
            "restart {master} with its data (if `quorate redis serve` delays the start or the server exits, see its \
             log: a damaged AOF can be repaired, see runbooks/redis-shard-lost.md)"
        ),
    }?;
    write!(
        f,
        ": no other node is known to have all of it ({why}). If that data is gone, `quorate redis fix --policy cache` \
         serves the slots with the remaining data. Avoid `redis-cli --cluster fix`: it scatters the slots, and data \
         that returns is deleted"
    )
}
