//! Only members of the ack set acknowledge, whatever the way in.

mod cancelled;
mod unlogged;

use std::io::copy;
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

use anyhow::Context as _;
use quorate_chaos::lab::Info;
use quorate_chaos::nemesis;
use quorate_chaos::wire::{Login, Session, caps};

use super::{Alone, RECOVERY};

/// A write that is confirmed wrongly is so within milliseconds.
const MOMENT: Duration = Duration::from_millis(700);
/// Request for the binlog.
const BINLOG_DUMP: u8 = 0x12;
/// First byte of an acknowledgement, and of the mark in an event.
const MAGIC: u8 = 0xef;
/// The type of event that ends a transaction of an InnoDB table.
const XID: u8 = 16;
/// The binlog event type of a heartbeat.
const HEARTBEAT: u8 = 27;

pub(crate) fn session(info: &Info, address: &str) -> Session {
    let admin = &info.accounts["admin"];
    let login = Login {
        address: address.to_owned(),
        user: admin.user.clone(),
        password: admin.password.clone(),
        database: None,
        caps: 0,
        collation: None,
    };
    Session::open(&login).with_context(|| address.to_owned()).unwrap()
}

/// A place in the binlog.
#[derive(Clone)]
struct Place {
    file: String,
    position: [u8; 4],
}

/// Reads the binlog as a semi-sync replica does, and acknowledges whatever it gets.
struct Reader {
    way: &'static str,
    session: Session,
    place: Place,
}

impl Reader {
    fn attach(info: &Info, (way, address): (&'static str, &str), place: &Place, server_id: u32) -> Self {
        let mut session = session(info, address);
        session
            .run(
                "SET @master_binlog_checksum=@@GLOBAL.binlog_checksum, @mariadb_slave_capability=4, \
                 @master_heartbeat_period=100000000, @rpl_semi_sync_slave=1",
            )
            .unwrap();
        let mut request = place.position.to_vec();
        request.extend([0, 0]);
        request.extend(server_id.to_le_bytes());
        request.extend(place.file.as_bytes());
        session.send(BINLOG_DUMP, &request).unwrap();
        let place = place.clone();
        Self { way, session, place }
    }

    /// Until a transaction came, and then nothing.
    fn read(&mut self) {
        let mut got = false;
        loop {
            let packet = self.session.any_packet().unwrap();
            assert_eq!(packet[..2], [0, MAGIC], "over {}: {packet:x?}", self.way);
            got |= packet[7] == XID;
            if packet[16..20] != [0; 4] {
                self.place.position.copy_from_slice(&packet[16..20]);
                let acknowledgement = [&packet[16..20], &[0; 4], self.place.file.as_bytes(), &[0]].concat();
                self.session.send(MAGIC, &acknowledgement).unwrap();
            }
            if got && packet[7] == HEARTBEAT {
                return;
            }
        }
    }
}

fn write(info: &Info, address: &str, id: u64) -> Receiver<()> {
    let (done, outcome) = sync_channel(1);
    let mut session = session(info, address);
    std::thread::spawn(move || {
        session.run(&format!("INSERT INTO acks.t VALUES ({id})")).unwrap();
        done.send(()).unwrap();
    });
    outcome
}

fn unconfirmed(write: &Receiver<()>, when: &str) {
    assert_eq!(
        write.recv_timeout(MOMENT),
        Err(RecvTimeoutError::Timeout),
        "confirmed though no replica has it, {when}"
    );
}

/// Downstream replicas and CDC readers may innocently request semi-sync. Neither their start position nor their later
/// acknowledgements may confirm a commit.
///
/// Scenario: All replicas are frozen while another client reads the binlog as a semi-sync replica does, over `rw`,
/// `ro`, `tunnel` or the primary's own address.
#[test]
fn a_reader_of_the_binlog_confirms_no_commit_whatever_its_way_in() {
    let alone = Alone::up(&[]);
    let (lab, primary) = (&alone.lab, alone.primary());
    let info = lab.info().unwrap();
    let node = info.node(&primary).unwrap();
    let mut direct = session(&info, &node.direct);
    direct.run("CREATE DATABASE acks").unwrap();
    direct.run("CREATE TABLE acks.t (id INT PRIMARY KEY)").unwrap();

    let end = direct.rows("SHOW MASTER STATUS").unwrap().swap_remove(0);
    let place = Place {
        file: end[0].clone().unwrap(),
        position: end[1].as_ref().unwrap().parse::<u32>().unwrap().to_le_bytes(),
    };

    let replicas: Vec<_> = info.mariadb.iter().filter(|node| node.id != primary).collect();
    for replica in &replicas {
        nemesis::freeze(lab, &replica.id).unwrap();
    }
    let first = write(&info, &node.direct, 1);
    unconfirmed(&first, "before any client reads");
    let router = &info.routers[0];
    let ways = [
        ("the door", node.direct.as_str()),
        ("rw", &router.rw),
        ("tunnel", &router.tunnel),
        ("ro", &router.ro),
    ];
    let mut readers = Vec::new();
    for (way, server_id) in ways.into_iter().zip(9001..) {
        let mut reader = Reader::attach(&info, way, &place, server_id);
        reader.read();
        unconfirmed(&first, &format!("after a reader over {} has acknowledged it", way.0));
        readers.push(Reader::attach(&info, way, &reader.place, server_id + 100));
        unconfirmed(&first, &format!("after a reader over {} has begun behind it", way.0));
    }
    for replica in &replicas {
        nemesis::thaw(lab, &replica.id).unwrap();
    }
    first.recv_timeout(RECOVERY).unwrap();
    lab.wait_healthy(RECOVERY).unwrap();
    write(&info, &node.direct, 2).recv_timeout(RECOVERY).unwrap();
    for reader in &mut readers {
        reader.read();
    }
    assert_eq!(direct.offered & (caps::COMPRESS | caps::SSL), 0, "would blind the door");
}

/// A port that reaches a server's socket without its agent's proxy, like a user on the database's host.
fn socket_relay(socket: &Path) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let socket = socket.to_owned();
    std::thread::spawn(move || {
        let client: TcpStream = listener.accept().unwrap().0;
        let server = UnixStream::connect(socket).unwrap();
        let (mut up, mut down) = (client.try_clone().unwrap(), client);
        let (mut to, mut from) = (server.try_clone().unwrap(), server);
        std::thread::spawn(move || copy(&mut up, &mut to));
        copy(&mut from, &mut down)
    });
    address
}

/// Scenario: A user on the database's host reads the binlog over the server's socket, bypassing the agent, and
/// acknowledges.
#[test]
fn an_acknowledging_replica_that_bypasses_the_proxy_raises_an_alarm() {
    let alone = Alone::up(&[]);
    let (lab, primary) = (&alone.lab, alone.primary());
    let info = lab.info().unwrap();
    let node = info.node(&primary).unwrap();
    let end = session(&info, &node.direct)
        .rows("SHOW MASTER STATUS")
        .unwrap()
        .swap_remove(0);
    let place = Place {
        file: end[0].clone().unwrap(),
        position: end[1].as_ref().unwrap().parse::<u32>().unwrap().to_le_bytes(),
    };
    let alarm = || lab.await_output(&["status", "--verbose"], "bypasses the agent's proxy", RECOVERY);
    let calm = String::from_utf8(lab.run(&["status", "--verbose"]).unwrap().stdout).unwrap();
    assert!(
        !calm.replace("\n  ", " ").contains("bypasses the agent's proxy"),
        "{calm}"
    );
    let _reader = Reader::attach(&info, ("its socket", &socket_relay(&node.socket)), &place, 9001);
    alarm().unwrap();
}
