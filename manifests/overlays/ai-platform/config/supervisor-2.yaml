id: supervisor-2
clusters:
  mariadb:
    engine: mariadb
    nodes:
      mariadb-0:
        door: mariadb-0.mariadb.quorate.svc.cluster.local:3306
        priority: 100
      mariadb-1:
        door: mariadb-1.mariadb.quorate.svc.cluster.local:3306
        priority: 100
      mariadb-2:
        door: mariadb-2.mariadb.quorate.svc.cluster.local:3306
        priority: 100
    policy:
      lease_ttl_ms: 1500
      silence_floor_ms: 450
      silence_cap_ms: 2000
      stuck_commit_ms: 1000
      stalled_disk_ms: 1500
      replica_patience_ms: 1000
      freeze_limit_ms: 500
      router_patience_ms: 60000
      routers_named_max: 64
      flap_budget: 10
      empty_ack_set: block
      read_fence: strict
      rebuild: auto
redis:
  redis:
    nodes:
    - redis-0.redis-nodes.quorate.svc.cluster.local:6379
    - redis-1.redis-nodes.quorate.svc.cluster.local:6379
    - redis-2.redis-nodes.quorate.svc.cluster.local:6379
    - redis-3.redis-nodes.quorate.svc.cluster.local:6379
    - redis-4.redis-nodes.quorate.svc.cluster.local:6379
    - redis-5.redis-nodes.quorate.svc.cluster.local:6379
    password_file: /etc/quorate/secrets/redis
    tls:
      ca: /etc/quorate/secrets/ca.crt
      cert: /etc/quorate/secrets/supervisor-2.crt
      key: /etc/quorate/secrets/supervisor-2.key
      name: redis.quorate
    repair: automatic
seaweedfs:
  seaweedfs:
    masters:
    - seaweedfs-master-0.seaweedfs-master.quorate.svc.cluster.local:9333
    - seaweedfs-master-1.seaweedfs-master.quorate.svc.cluster.local:9333
    - seaweedfs-master-2.seaweedfs-master.quorate.svc.cluster.local:9333
    repair: automatic
    grace_s: 60
    rate_mib: 0
    default_policy: true
    tls:
      ca: /etc/quorate/secrets/ca.crt
      cert: /etc/quorate/secrets/supervisor-2.crt
      key: /etc/quorate/secrets/supervisor-2.key
      name: seaweedfs.quorate
backup:
  interval_s: 86400
  drill_interval_s: 604800
  keep: 2
  keep_days: 7
  archive: true
peers:
- id: supervisor-0
  raft: supervisor-0.supervisors.quorate.svc.cluster.local:7001
  link: supervisor-0.supervisors.quorate.svc.cluster.local:7002
  api: https://supervisor-0.supervisors.quorate.svc.cluster.local:7003
- id: supervisor-1
  raft: supervisor-1.supervisors.quorate.svc.cluster.local:7001
  link: supervisor-1.supervisors.quorate.svc.cluster.local:7002
  api: https://supervisor-1.supervisors.quorate.svc.cluster.local:7003
- id: supervisor-2
  raft: supervisor-2.supervisors.quorate.svc.cluster.local:7001
  link: supervisor-2.supervisors.quorate.svc.cluster.local:7002
  api: https://supervisor-2.supervisors.quorate.svc.cluster.local:7003
listen:
  raft: 0.0.0.0:7001
  link: 0.0.0.0:7002
  api: 0.0.0.0:7003
data_dir: /var/lib/quorate/raft
tls:
  ca: /etc/quorate/secrets/ca.crt
  cert: /etc/quorate/secrets/supervisor-2.crt
  key: /etc/quorate/secrets/supervisor-2.key
tokens_file: /etc/quorate/secrets/tokens.json
raft_profile: tolerant
upgrade_patience_s: 600
kubernetes:
  role_labels: true
  events: true
  endpoints: true
  routers:
    cert: /etc/quorate/secrets/routers-ca.crt
    key: /etc/quorate/secrets/routers-ca.key
    service_accounts:
    - ai-platform/*
    - apps/*
    - quorate/quorate-router
    - quorate/seaweedfs
    audience: quorate
    days: 7
