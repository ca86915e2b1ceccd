//! Clients that write continuously and record the replies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{JoinHandle, spawn};

use anyhow::{Result, anyhow, ensure};
use redis::Value;

use crate::world::{Wire, World};

/// Keys of one client; few, so that each is written often.
const KEYS: u64 = 50;

/// What clients write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Writes {
    /// The same twice is as good as once.
    Set,
    /// It is not.
    Increment,
    /// In a transaction that watches the key.
    Watched,
}

/// One client's record of its keys: the last confirmed value, and the number of uncertain writes.
#[derive(Debug, Default)]
struct Outcomes {
    confirmed: Vec<u64>,
    uncertain: Vec<u64>,
    errors: Vec<String>,
}

/// Clients at work.
#[derive(Debug)]
pub(crate) struct Load {
    writes: Writes,
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicU64>,
    clients: Vec<JoinHandle<Result<Outcomes>>>,
}

impl Load {
    pub(crate) fn start(world: &World, writes: Writes, clients: u64) -> Result<Self> {
        let stop = Arc::new(AtomicBool::new(false));
        let answered = Arc::new(AtomicU64::new(0));
        let address = world.router()?;
        let clients = (0..clients).map(|nth| {
            let (stop, answered, address) = (stop.clone(), answered.clone(), address.clone());
            spawn(move || work(&address, nth, writes, &stop, &answered))
        });
        let clients = clients.collect();
        Ok(Self {
            writes,
            stop,
            answered,
            clients,
        })
    }

    /// Waits until the clients have had enough further replies to reach every shard.
    pub(crate) fn goes_on(&self, world: &World) -> Result<()> {
        let wanted = self.answered.load(Ordering::Relaxed) + KEYS * self.clients.len() as u64;
        world.until("further writes", || Ok(self.answered.load(Ordering::Relaxed) >= wanted))
    }

    /// Stops the clients and checks the stored values. Returns the number of uncertain writes.
    pub(crate) fn check(mut self, world: &World) -> Result<u64> {
        self.stop.store(true, Ordering::Relaxed);
        let mut wire = Wire::open(&world.router()?)?;
        let mut uncertain = 0;
        for (nth, client) in std::mem::take(&mut self.clients).into_iter().enumerate() {
            let outcomes = client.join().map_err(|_| anyhow!("a client panicked"))??;
            ensure!(outcomes.errors.is_empty(), "clients got errors: {:?}", outcomes.errors);
            for (key, (confirmed, open)) in outcomes.confirmed.iter().zip(&outcomes.uncertain).enumerate() {
                let name = name(self.writes, nth as u64, key as u64);
                let found = match wire.call(&format!("GET {name}"))? {
                    Value::BulkString(text) => String::from_utf8(text)?.parse()?,
                    Value::Nil => 0,
                    other => return Err(anyhow!("{name}: {other:?}")),
                };
                let most = match self.writes {
                    // The next one may have been in flight.
                    Writes::Set => confirmed + KEYS,
                    Writes::Increment | Writes::Watched => confirmed + open,
                };
                ensure!(
                    (*confirmed..=most).contains(&found),
                    "{name} is {found}; confirmed was {confirmed}, and {open} writes are uncertain"
                );
                uncertain += open;
            }
        }
        Ok(uncertain)
    }
}

/// A failing test must not leave writers running.
impl Drop for Load {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

fn name(writes: Writes, client: u64, key: u64) -> String {
    format!("{writes:?}:{client}:{key}")
}

fn work(address: &str, client: u64, writes: Writes, stop: &AtomicBool, answered: &AtomicU64) -> Result<Outcomes> {
    let mut wire = Wire::open(address)?;
    let mut outcomes = Outcomes {
        confirmed: vec![0; KEYS as usize],
        uncertain: vec![0; KEYS as usize],
        errors: Vec::new(),
    };
    for key in 0..KEYS {
        wire.call(&format!("DEL {}", name(writes, client, key)))?;
    }
    for round in 1.. {
        for key in 0..KEYS {
            if stop.load(Ordering::Relaxed) {
                return Ok(outcomes);
            }
            let name = name(writes, client, key);
            let reply = match writes {
                Writes::Set => wire.call(&format!("SET {name} {round}"))?,
                Writes::Increment => wire.call(&format!("INCR {name}"))?,
                Writes::Watched => {
                    wire.call(&format!("WATCH {name}"))?;
                    wire.call("MULTI")?;
                    wire.call(&format!("INCR {name}"))?;
                    wire.call("EXEC")?
                }
            };
            answered.fetch_add(1, Ordering::Relaxed);
            match reply {
                Value::Okay => outcomes.confirmed[key as usize] = round,
                Value::Int(now) if now.unsigned_abs() <= outcomes.confirmed[key as usize] => {
                    let confirmed = outcomes.confirmed[key as usize];
                    outcomes
                        .errors
                        .push(format!("{name} went back from {confirmed} to {now}"));
                    outcomes.confirmed[key as usize] = now.unsigned_abs();
                }
                Value::Int(_) | Value::Array(_) => outcomes.confirmed[key as usize] += 1,
                // It was unknown whether the key had changed.
                Value::Nil if writes == Writes::Watched => {}
                Value::ServerError(error) if error.code() == "UNCERTAIN" && writes != Writes::Set => {
                    outcomes.uncertain[key as usize] += 1;
                }
                other => outcomes.errors.push(format!("{name}: {other:?}")),
            }
        }
    }
    Ok(outcomes)
}
