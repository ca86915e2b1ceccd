//! Route tables: published when they change, numbered so that every router agrees on their order.

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::mariadb::RouteTable;

use super::{Effect, Machine};

/// Room for tables of one leader between two log entries.
const TERM_SHIFT: u32 = 24;
/// Between two tables for very many routers that differ only in who may be read from: until one has reached ten thousand, the next would
/// delay it, and a failover makes several.
const READERS_EVERY: Duration = Duration::from_millis(500);
/// Longest that very many routers are not told of an epoch without a primary. Most failovers are over by then, and cost one table instead of
/// two. Meanwhile doors refuse the old epoch, and routers hold their clients by themselves.
const CLOSED_AFTER: Duration = Duration::from_millis(250);

/// The table that was published last.
#[derive(Debug)]
pub(super) struct Published {
    table: RouteTable,
    count: u64,
    at: Moment,
    /// Since when its primary is deposed.
    closed: Option<Moment>,
}

impl Published {
    /// Whether a table leads routers elsewhere than this one, and cannot wait.
    fn is_superseded(&mut self, table: &RouteTable, now: Moment) -> bool {
        let last = &self.table;
        if table.nobody_waits && last.writable.is_some() && table.writable.is_none() {
            return now.since(*self.closed.get_or_insert(now)) >= CLOSED_AFTER;
        }
        let leads = |table: &RouteTable| {
            (
                table.epoch,
                table.writable.clone(),
                table.elected.clone(),
                table.nobody_waits,
            )
        };
        if leads(last) != leads(table) || last.cluster != table.cluster {
            return true;
        }
        let may_wait = table.nobody_waits && now.since(self.at) < READERS_EVERY;
        (last.readable != table.readable || last.standby != table.standby) && !may_wait
    }
}

impl Machine {
    /// Publishes a table unless the last one leads to the same places. The revision starts with the leader's term, so that the first table of a
    /// new leader comes after the last of its predecessor even when the log did not move.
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
            closed: None,
        });
    }

    /// The table that was published last.
    #[must_use]
    pub fn routes(&self) -> Option<&RouteTable> {
        self.published.as_ref().map(|published| &published.table)
    }
}
