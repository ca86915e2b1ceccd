id: s1
clusters:
  lab:
    engine: mariadb
    id: lab-jbv1jh
    nodes:
      m1:
        door: 127.0.0.1:19283
        priority: 100
      m2:
        door: 127.0.0.1:19286
        priority: 100
      m3:
        door: 127.0.0.1:19289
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
  cache:
    nodes:
    - 127.0.0.1:19292
    - 127.0.0.1:19294
    - 127.0.0.1:19296
    - 127.0.0.1:19298
    - 127.0.0.1:19300
    - 127.0.0.1:19302
    repair: automatic
seaweedfs:
  store:
    masters:
    - 127.0.0.1:19307.19308
    - 127.0.0.1:19309.19310
    - 127.0.0.1:19311.19312
    repair: automatic
    grace_s: 10
    rate_mib: 0
    default_policy: true
peers:
- id: s1
  raft: 127.0.0.1:19276
  link: 127.0.0.1:19275
  api: https://127.0.0.1:19274
- id: s2
  raft: 127.0.0.1:19279
  link: 127.0.0.1:19278
  api: https://127.0.0.1:19277
- id: s3
  raft: 127.0.0.1:19282
  link: 127.0.0.1:19281
  api: https://127.0.0.1:19280
listen:
  raft: 127.0.0.1:19276
  link: 127.0.0.1:19275
  api: 127.0.0.1:19274
data_dir: /tmp/quorate-fixture/data/s1
tls:
  ca: /tmp/quorate-fixture/pki/ca.crt
  cert: /tmp/quorate-fixture/pki/s1.crt
  key: /tmp/quorate-fixture/pki/s1.key
renewal:
  ca_key: /tmp/quorate-fixture/pki/ca.key
tokens_file: /tmp/quorate-fixture/secrets/tokens.json
raft_profile: tolerant
upgrade_patience_s: 600
