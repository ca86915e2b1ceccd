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
    - default/*
    - apps/*
    - quorate/quorate-router
    audience: quorate
    days: 7
