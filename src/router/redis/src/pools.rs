//! Assigns clients to connection pools, by thread and login.

use std::sync::{Arc, Mutex, Weak};

use super::connection_pool::{ConnectionPool, PoolContext};
use super::dial::Login;
use super::lock::locked;

/// All connection pools. A pool lives for as long as it is referenced elsewhere.
#[derive(Debug)]
pub(crate) struct PoolRegistry {
    context: PoolContext,
    pools: Mutex<Vec<(tokio::runtime::Id, Weak<ConnectionPool>)>>,
}

impl PoolRegistry {
    pub(crate) fn new(context: PoolContext) -> Self {
        Self {
            context,
            pools: Mutex::default(),
        }
    }

    /// The current thread's pool for `login`, created if needed.
    pub(crate) fn of(&self, login: &Login) -> Arc<ConnectionPool> {
        let thread = tokio::runtime::Handle::current().id();
        let mut pools = locked(&self.pools);
        pools.retain(|(_, pool)| pool.strong_count() > 0);
        let on_this_thread = pools.iter().filter(|(id, _)| *id == thread);
        if let Some(pool) = on_this_thread
            .filter_map(|(_, pool)| pool.upgrade())
            .find(|pool| pool.login == *login)
        {
            // Only the anonymous login needs this: every other one is first verified on a new connection.
            if *login == Login::default() {
                pool.reset_authentication();
            }
            return pool;
        }
        let pool = ConnectionPool::start(self.context.clone(), login.clone());
        pools.push((thread, Arc::downgrade(&pool)));
        pool
    }

    pub(crate) const fn context(&self) -> &PoolContext {
        &self.context
    }
}
