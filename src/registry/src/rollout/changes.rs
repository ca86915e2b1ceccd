//! The changes that operators make to a pool. A refused change leaves it as it was.

use std::collections::BTreeSet;

use quorate_model::UnixMillis;

use super::{Cause, Event, EventKind, Failure, Policy, Pool, Rollout, RolloutError, Strategy, Versions};

impl Pool {
    /// Queues a rollout, unless `version` is already stable or being rolled out.
    ///
    /// # Errors
    /// As [`Pool::deploy_together`].
    pub fn deploy(&mut self, model: &str, version: u64, now: UnixMillis) -> Result<Vec<Event>, RolloutError> {
        self.deploy_together(&[(model.to_owned(), version)].into(), None, now)
    }

    /// Queues one rollout for those of `versions` that are not stable yet.
    ///
    /// # Errors
    /// If another rollout has one of the models, or a pod cannot be drained.
    pub fn deploy_together(
        &mut self,
        versions: &Versions,
        strategy: Option<Strategy>,
        now: UnixMillis,
    ) -> Result<Vec<Event>, RolloutError> {
        self.deploy_with_policy(versions, strategy, Policy::default(), now)
    }

    /// The same with a canary or accepted errors.
    ///
    /// # Errors
    /// Also if the pool cannot follow the policy.
    pub fn deploy_with_policy(
        &mut self,
        versions: &Versions,
        strategy: Option<Strategy>,
        policy: Policy,
        now: UnixMillis,
    ) -> Result<Vec<Event>, RolloutError> {
        let mut changed = versions.clone();
        changed.retain(|model, version| {
            self.models
                .get(model)
                .is_none_or(|it| it.stable != Some(*version) || it.rollout.is_some())
        });
        let rollout_of = |model: &str| self.models.get(model)?.rollout.as_ref();
        if let Some((model, running)) = changed.keys().find_map(|model| Some((model, rollout_of(model)?))) {
            let is_repeat = changed.iter().all(|(model, version)| {
                rollout_of(model).is_some_and(|it| (it.id, it.version) == (running.id, *version))
            });
            let (model, version) = (model.clone(), running.version);
            return match running.canary() {
                _ if is_repeat => self.update_policy(running.id, policy),
                Some(_) => Err(RolloutError::HasCanary(model)),
                None => Err(RolloutError::InProgress { model, version }),
            };
        }
        self.check_policy(&changed, policy, now)?;
        let recreates =
            |model: &String| strategy.or_else(|| Some(self.models.get(model)?.strategy)) == Some(Strategy::Recreate);
        let is_exclusive = changed.len() > 1 || changed.keys().any(recreates);
        if is_exclusive
            && let Some((name, _)) = self
                .pods
                .iter()
                .find(|(_, pod)| pod.is_live(now) && !pod.report.can_drain)
        {
            return Err(RolloutError::CannotDrain(name.clone()));
        }
        let (id, mut events) = ((!changed.is_empty()).then(|| self.next_id(now)), Vec::new());
        for (model, &version) in versions {
            let deployment = self.models.entry(model.clone()).or_default();
            (deployment.failed, deployment.strategy) = (None, strategy.unwrap_or(deployment.strategy));
            let Some(id) = id.filter(|_| changed.contains_key(model)) else {
                continue;
            };
            let rollout = Rollout {
                id,
                version,
                started: now,
                passed: BTreeSet::new(),
                is_rollback: false,
                skipped: None,
                policy,
                is_alone: false,
            };
            events.push(rollout.event(EventKind::Started, model, None));
            deployment.generation += 1;
            (deployment.rollout, deployment.is_exclusive) = (Some(rollout), is_exclusive);
            self.highest.raise(model, version);
        }
        Ok(events)
    }

    /// Cancels the model's rollout if there is one, and otherwise deploys the previous versions of its group. Not idempotent.
    ///
    /// # Errors
    /// If there is neither a rollout nor a previous version.
    pub fn rollback(&mut self, model: &str, now: UnixMillis) -> Result<Vec<Event>, RolloutError> {
        let versions = self.rollback_versions(model)?;
        if versions.is_empty() {
            return Ok(self.cancel(model));
        }
        let events = self.deploy_together(&versions, None, now)?;
        for (model, rollout) in self
            .models
            .iter_mut()
            .filter_map(|(model, it)| Some((model, it.rollout.as_mut()?)))
        {
            rollout.is_rollback |= versions.contains_key(model);
            // That rollout starts again afterwards.
            if let Some(turn) = self.turn.as_mut().filter(|turn| turn.trial.rollout == rollout.id) {
                turn.trial.cancelled |= !rollout.is_rollback;
            }
        }
        Ok(events)
    }

    /// What a rollback of `model` would deploy; nothing if it would cancel a rollout. A model that came new with the group stays.
    ///
    /// # Errors
    /// If there is no previous version, or the group is no longer deployed as it was.
    pub fn rollback_versions(&self, model: &str) -> Result<Versions, RolloutError> {
        let no_previous = || RolloutError::NoPrevious(model.to_owned());
        let deployment = self.models.get(model).ok_or_else(no_previous)?;
        if deployment.rollout.is_some() {
            return Ok(Versions::new());
        }
        let mut versions = Versions::from([(model.to_owned(), deployment.previous.ok_or_else(no_previous)?)]);
        for name in deployment.group.keys().filter(|_| deployment.stable.is_some()) {
            let Some(other) = self.models.get(name).filter(|it| it.stable.is_some()) else {
                continue;
            };
            if other.group.get(model).copied() != deployment.stable {
                return Err(RolloutError::GroupChanged(model.to_owned(), name.clone()));
            }
            versions.extend(other.previous.map(|version| (name.clone(), version)));
        }
        Ok(versions)
    }

    /// Unloads the model from all pods. A rollback deploys it again.
    pub fn undeploy(&mut self, model: &str, now: UnixMillis) -> Vec<Event> {
        let mut events = self.cancel(model);
        let Some(deployment) = self.models.get_mut(model) else {
            return events;
        };
        deployment.failed = None;
        if let Some(version) = deployment.stable.take() {
            deployment.generation += 1;
            deployment.previous = Some(version);
            events.push(Event {
                kind: EventKind::Undeployed,
                model: model.to_owned(),
                version,
                started: now,
                pod: None,
                failure: None,
                canary: None,
            });
        }
        events
    }

    fn cancel(&mut self, model: &str) -> Vec<Event> {
        let Some(id) = self.models.get(model).and_then(|it| Some(it.rollout.as_ref()?.id)) else {
            return Vec::new();
        };
        self.members(id).for_each(|(_, deployment)| deployment.generation += 1);
        self.abort(
            id,
            None,
            &Failure::new(Cause::Cancelled, "an operator ended the rollout"),
        )
    }
}
