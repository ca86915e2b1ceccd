//! Supervisors whose main event loop stalls while Raft's thread keeps running.

use std::collections::BTreeMap;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use quorate_api::client::Client;
use tokio::runtime::{Builder, Handle};
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::fake_agents::Agents;
use crate::group::{Group, TIMEOUT};

/// A single-threaded runtime for each supervisor, as in the program.
struct Threads {
    runtimes: BTreeMap<String, Handle>,
    _stop: DropGuard,
}

impl Threads {
    fn start(group: &mut Group) -> Self {
        let (stop, mut runtimes) = (CancellationToken::new(), BTreeMap::new());
        for id in Vec::from_iter(group.configs.keys().cloned()) {
            // An election would move the leadership too.
            group.configs.get_mut(&id).unwrap().raft_profile = quorate_supervisor::config::RaftProfile::Tolerant;
            let (runtime, stop) = (
                Builder::new_current_thread().enable_all().build().unwrap(),
                stop.clone(),
            );
            let entered = runtime.enter();
            group.start_one(&id);
            drop(entered);
            runtimes.insert(id, runtime.handle().clone());
            let builder = thread::Builder::new().stack_size(8 << 20);
            builder.spawn(move || runtime.block_on(stop.cancelled())).unwrap();
        }
        Self {
            runtimes,
            _stop: stop.drop_guard(),
        }
    }

    /// Blocks a supervisor's thread until the result is dropped.
    fn stall(&self, id: &str) -> SyncSender<()> {
        let (release, released) = sync_channel(0);
        self.runtimes[id].spawn(async move { released.recv() });
        release
    }
}

fn client_of(group: &Group, id: &str) -> Client {
    let config = &group.configs[id];
    let ca = std::fs::read(&config.tls.ca).unwrap();
    Client::new(vec![format!("https://{}", config.listen.api)], "viewer", &ca).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_leader_hands_over_to_a_voter_that_is_not_stalled() {
    let mut group = Group::new(3);
    let threads = Threads::start(&mut group);
    let _agents = Agents::start(&group);
    let leader = group.until_open(1).await.answered_by;
    let others = Vec::from_iter(group.configs.keys().filter(|id| **id != leader).cloned());
    let (healthy, also_stalled) = (client_of(&group, &others[0]), &others[1]);
    let term = healthy.raft().await.unwrap().term;

    let stalls = [threads.stall(&leader), threads.stall(also_stalled)];
    let taken_over = async {
        loop {
            match healthy.raft().await {
                Ok(raft) if raft.leader.as_ref() == Some(&others[0]) => break raft.term,
                _ => sleep(Duration::from_millis(100)).await,
            }
        }
    };
    assert_eq!(timeout(TIMEOUT, taken_over).await.unwrap(), term + 1);
    drop(stalls);
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leadership_stays_while_all_supervisors_are_stalled() {
    let mut group = Group::new(3);
    let threads = Threads::start(&mut group);
    let _agents = Agents::start(&group);
    let leader = group.until_open(1).await.answered_by;
    let client = client_of(&group, &leader);
    let term = client.raft().await.unwrap().term;

    let followers = group.configs.keys().filter(|id| **id != leader);
    let followers = Vec::from_iter(followers.map(|id| threads.stall(id)));
    let stall = threads.stall(&leader);
    sleep(Duration::from_secs(10)).await;
    drop(stall);
    assert_eq!(client.raft().await.unwrap().term, term);
    drop(followers);
    group.stop().await;
}
