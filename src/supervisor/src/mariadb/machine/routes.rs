//! Publishes route tables when they change, numbered so that all routers order them alike.

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::mariadb::RouteTable;

use super::{Effect, Machine};

/// The low bits of a revision, which count one leader's tables. The Raft term is above them.
const TERM_SHIFT: u32 = 24;
/// With very many routers, the minimum interval between tables that differ only in their replicas. A failover produces
/// several, and each would delay the delivery of the previous one.
const REPLICA_UPDATE_INTERVAL: Duration = Duration::from_millis(500);
/// With very many routers, the longest delay before publishing an epoch without a primary. Most failovers finish
/// sooner, and then cost one table instead of two. Meanwhile agents refuse the old epoch, and routers hold their
/// clients by themselves.
const NO_PRIMARY_DELAY: Duration = Duration::from_millis(250);

/// The table that was published last.
#[derive(Debug)]
pub(super) struct Published {
    table: RouteTable,
    count: u64,
    at: Moment,
    /// When the planned table first lacked this one's primary.
    primary_lost_at: Option<Moment>,
}

impl Published {
    /// Whether `table` routes differently from this one, and must be published now.
    fn is_superseded(&mut self, table: &RouteTable, now: Moment) -> bool {
        let last = &self.table;
        if table.lazy_confirmation && last.writable.is_some() && table.writable.is_none() {
            return now.since(*self.primary_lost_at.get_or_insert(now)) >= NO_PRIMARY_DELAY;
        }
        let write_route = |table: &RouteTable| {
            (
                table.epoch,
                table.writable.clone(),
                table.elected.clone(),
                table.lazy_confirmation,
            )
        };
        if write_route(last) != write_route(table) || last.cluster != table.cluster {
            return true;
        }
        let may_wait = table.lazy_confirmation && now.since(self.at) < REPLICA_UPDATE_INTERVAL;
        (last.readable != table.readable || last.standby != table.standby) && !may_wait
    }
}

impl Machine {
    /// Publishes a table if it routes differently from the last one. The revision starts with the Raft term, so a new
    /// leader's first table sorts after its predecessor's last, even at the same log index.
    pub(super) fn publish(&mut self, now: Moment, mut table: RouteTable, effects: &mut Vec<Effect>) {
        let last = self.published.as_mut();
        if last.is_some_and(|last| !last.is_superseded(&table, now)) {
            return;
        }
        let last = self.published.as_ref();
        let count = last.map_or(0, |published| published.count.saturating_add(1));
        table.revision = (self.term().unwrap_or_default() << TERM_SHIFT).saturating_add(count);
        effects.push(Effect::Routes(table.clone()));
        self.published = Some(Published {
            table,
            count,
            at: now,
            primary_lost_at: None,
        });
    }

    /// The table that was published last.
    #[must_use]
    pub fn routes(&self) -> Option<&RouteTable> {
        self.published.as_ref().map(|published| &published.table)
    }
}
