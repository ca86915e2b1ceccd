//! The standard ports of the servers on a host. `port_offset` is added to each.

pub(crate) const RAFT: u16 = 7001;
/// The supervisors' port for agents and routers.
pub(crate) const LINK: u16 = 7002;
pub(crate) const API: u16 = 7003;
/// The proxy of a MariaDB agent.
pub(crate) const PROXY: u16 = 7306;
/// The name, client port and metrics port of each Redis server. Routers have the standard port.
pub(crate) const REDIS_SERVERS: [(&str, u16, u16); 3] = [
    ("redis-a", 7379, 9106),
    ("redis-b", 7380, 9107),
    ("redis-c", 7381, 9112),
];
pub(crate) const MASTER: u16 = 9333;
pub(crate) const VOLUME: u16 = 8080;
pub(crate) const FILER: u16 = 8888;
/// An S3 gateway. Routers have the standard port.
pub(crate) const GATEWAY: u16 = 8334;
/// Redis's cluster bus and SeaweedFS's gRPC listen this far above the main port.
pub(crate) const SECOND_PORT: u16 = 10_000;
