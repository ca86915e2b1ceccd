//! Whether objects can be reached by their names: filers and S3 gateways.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use quorate_api::chain;
use quorate_model::seaweedfs::Trouble;
use quorate_planner::seaweedfs::{Front, Unread, filers, gateways, last_one};
use quorate_seaweedfs::{Client, Error};
use tracing::debug;

/// Whether servers answered, by address.
type Answers = BTreeMap<String, bool>;

/// What was seen of them last.
#[derive(Debug, Default)]
pub(super) struct Doors {
    filers: Option<Answers>,
    gateways: Option<Answers>,
    /// Gateways that have answered here. The others may have named an address to the masters that only they themselves reach.
    reached: BTreeSet<String>,
    filer_count: Count,
    gateway_count: Count,
}

/// How many servers of a kind there are.
#[derive(Debug, Default)]
struct Count {
    /// The most that have answered together; the latest of such sets, since addresses change.
    most: BTreeSet<String>,
    /// Those that the masters knew at the last look.
    known: usize,
}

impl Count {
    /// Says so if the masters have known only one for two looks, and there were more.
    fn note(&mut self, front: Front, now: Option<&Answers>) -> Option<Trouble> {
        let now = now?;
        let answering = now.iter().filter(|(_, answers)| **answers);
        if answering.clone().count() >= self.most.len() {
            self.most = answering.map(|(server, _)| server.clone()).collect();
        }
        let before = std::mem::replace(&mut self.known, now.len());
        last_one(front, now, &self.most).filter(|_| before == now.len())
    }
}

impl Doors {
    /// Looks again. Only what two looks in a row say counts: one answer may be late.
    pub(super) async fn look(&mut self, client: &Client, unread: Option<&Unread>) -> Vec<Trouble> {
        let (named, seen) = tokio::join!(client.filers_answer(), self.gateways_answer(client));
        let last_filer = self.filer_count.note(Front::Filers, named.as_ref().ok());
        let last_gateway = self.gateway_count.note(Front::Gateways, seen.as_ref().ok());
        let named = twice(&mut self.filers, named);
        let seen = twice(&mut self.gateways, seen);
        let found = named.and_then(|named| filers(&named, unread));
        let missing = seen.and_then(|mut seen| {
            let all_gone = seen.is_empty() && !self.reached.is_empty();
            if !all_gone {
                self.reached.retain(|gateway| seen.contains_key(gateway));
            }
            // By their own word: of one that is new `seen` says that it answers.
            let answer = self.gateways.iter().flatten().filter(|(_, answers)| **answers);
            self.reached.extend(answer.map(|(gateway, _)| gateway.clone()));
            seen.retain(|gateway, _| self.reached.contains(gateway));
            gateways(&seen, all_gone)
        });
        [found.or(last_filer), missing.or(last_gateway)]
            .into_iter()
            .flatten()
            .collect()
    }

    /// A gateway stays with a master that hangs, and goes on serving. The next leader does not know it.
    async fn gateways_answer(&self, client: &Client) -> Result<Answers, Error> {
        let mut answers = client.gateways_answer().await?;
        let unlisted = self.reached.iter().filter(|gateway| !answers.contains_key(*gateway));
        let asked =
            unlisted.map(async |gateway| client.gateway_answers(gateway).await.then(|| (gateway.clone(), true)));
        let living = join_all(asked).await;
        answers.extend(living.into_iter().flatten());
        Ok(answers)
    }
}

/// What holds now and held at the last look. None if that cannot be told.
fn twice(last: &mut Option<Answers>, now: Result<Answers, Error>) -> Option<Answers> {
    let now = now
        .inspect_err(|error| debug!(error = %chain(error), "the masters did not name their clients"))
        .ok()?;
    let before = last.replace(now.clone())?;
    if now.is_empty() && !before.is_empty() {
        return None;
    }
    let answered = |server: &String| before.get(server).copied().unwrap_or(true);
    let both = now.into_iter().map(|(server, answers)| {
        let answers = answers || answered(&server);
        (server, answers)
    });
    Some(both.collect())
}
