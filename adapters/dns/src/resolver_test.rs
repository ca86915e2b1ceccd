//! The resolver with a lookup function that can hang and change its answer.

use std::future::pending;
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;
use std::{fs, io};

use tokio::time::{Instant, sleep, timeout};

use crate::Freshness::{self, LastGood};
use crate::record::Failure;
use crate::resolver::{NAMES_MAX, Resolver, THREADS_MAX};
use crate::{dial, file};

const OLD: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const NEW: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
const LIMIT: Duration = Duration::from_secs(20);

/// Lookups hang while it has no address.
#[derive(Default)]
struct Dns(Mutex<Vec<IpAddr>>, Condvar);

impl Dns {
    fn set(&self, addresses: &[IpAddr]) {
        *self.0.lock().unwrap() = addresses.to_vec();
        self.1.notify_all();
    }
}

fn start(addresses: &[IpAddr]) -> (Arc<Dns>, Arc<Resolver>) {
    let dns = Arc::new(Dns::default());
    dns.set(addresses);
    let server = dns.clone();
    let lookup = move |_: &str| {
        Ok(server
            .1
            .wait_while(server.0.lock().unwrap(), |it| it.is_empty())
            .unwrap()
            .clone())
    };
    (dns, Resolver::new(lookup))
}

async fn until(condition: impl AsyncFn() -> bool) {
    let waiting = async {
        while !condition().await {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(LIMIT, waiting).await.unwrap();
}

async fn only_new_answers(ip: IpAddr) -> io::Result<IpAddr> {
    if ip == NEW { Ok(ip) } else { pending().await }
}

#[tokio::test]
async fn a_prefetched_name_is_dialled_while_dns_hangs() {
    let (dns, resolver) = start(&[OLD]);
    resolver.prefetch("db");
    until(async || resolver.sizes() == (1, 0, 0)).await;
    dns.set(&[]);
    until(async || resolver.watch("db").borrow().pending.is_some()).await;
    let listener = TcpListener::bind((OLD, 0)).unwrap();
    let address = format!("db:{}", listener.local_addr().unwrap().port());
    for freshness in [LastGood, Freshness::CURRENT] {
        let stream = timeout(LIMIT, dial::connect(&resolver, &address, freshness)).await;
        assert_eq!(stream.unwrap().unwrap().peer_addr().ok(), listener.local_addr().ok());
    }
}

#[tokio::test]
async fn a_dial_to_a_lost_machine_switches_to_the_new_address() {
    let (dns, resolver) = start(&[OLD]);
    let attempt = |ip| {
        dns.set(&[NEW]);
        only_new_answers(ip)
    };
    let reached = timeout(LIMIT, dial::race(&resolver, "db", LastGood, attempt)).await;
    assert_eq!(reached.unwrap().unwrap(), NEW);
}

#[tokio::test]
async fn a_silent_address_does_not_hide_the_next_one() {
    let (_, resolver) = start(&[OLD, NEW]);
    let reached = timeout(LIMIT, dial::race(&resolver, "db", LastGood, only_new_answers)).await;
    assert_eq!(reached.unwrap().unwrap(), NEW);
    let refuse = |_| async { io::Result::<()>::Err(io::ErrorKind::ConnectionRefused.into()) };
    let error = dial::race(&resolver, "db", LastGood, refuse).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
}

#[tokio::test]
async fn a_move_is_noticed_in_use_and_while_idle() {
    let (dns, resolver) = start(&[OLD]);
    let record = resolver.watch("db");
    assert_eq!(resolver.resolve("db", LastGood).await.unwrap(), [OLD]);
    dns.set(&[NEW]);
    until(async || resolver.resolve("db", LastGood).await.unwrap() == [NEW]).await;
    until(async || record.borrow().pending.is_none()).await;
    dns.set(&[OLD]);
    resolver.refresh(Instant::now() + Duration::from_secs(61));
    until(async || record.borrow().addresses == [OLD]).await;
}

#[tokio::test]
async fn addresses_survive_a_restart_and_replace_a_damaged_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(crate::CACHE_FILE);
    fs::write(&path, "{\"db\": [\"127.0").unwrap();
    let (_, first) = start(&[OLD]);
    first.persist(path.clone());
    first.watch("db");
    until(async || file::load(&path).contains_key("db")).await;

    let (_, during_outage) = start(&[]);
    during_outage.persist(path.clone());
    assert_eq!(during_outage.resolve("db", Freshness::CURRENT).await.unwrap(), [OLD]);
    let (_, after_move) = start(&[NEW]);
    after_move.persist(path);
    assert_eq!(after_move.resolve("db", Freshness::Wait(LIMIT)).await.unwrap(), [NEW]);
}

#[test]
fn an_outage_takes_bounded_threads_and_memory() {
    let (_dns, resolver) = start(&[]);
    for nth in 0..NAMES_MAX + 100 {
        resolver.watch(&format!("db-{nth}"));
        resolver.watch("db");
    }
    let (names, queued, threads) = resolver.sizes();
    assert_eq!((names, threads), (NAMES_MAX, THREADS_MAX));
    assert!(queued <= NAMES_MAX, "{queued}");
}

#[tokio::test]
async fn errors_name_the_address() {
    let resolver = Resolver::new(|_| Err(Failure::NoSuchName));
    for (address, expected) in [
        ("db:1", "cannot resolve \"db\": no such host"),
        ("db", "\"db\" is not HOST:PORT"),
        (":1", "\":1\" is not HOST:PORT"),
        ("db:65536", "\"db:65536\" is not HOST:PORT"),
    ] {
        let error = dial::connect(&resolver, address, LastGood).await.unwrap_err();
        assert!(error.to_string().starts_with(expected), "{error}");
    }
}

#[tokio::test]
async fn ip_addresses_and_the_hosts_file_need_no_dns() {
    for (address, expected) in [
        ("127.0.0.2:1", "127.0.0.2:1"),
        ("[::1]:1", "[::1]:1"),
        ("::1:1", "[::1]:1"),
        ("localhost:1", "127.0.0.1:1"),
    ] {
        let found = crate::resolve(address, LastGood).await.unwrap();
        assert!(found.contains(&expected.parse().unwrap()), "{address}: {found:?}");
    }
}
