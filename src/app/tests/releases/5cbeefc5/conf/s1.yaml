id: s1
clusters:
  lab:
    engine: mariadb
    id: lab-lvly5r
    nodes:
      m1:
        door: 127.0.0.1:31233
        priority: 100
      m2:
        door: 127.0.0.1:31236
        priority: 100
      m3:
        door: 127.0.0.1:31239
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
    - 127.0.0.1:31242
    - 127.0.0.1:31244
    - 127.0.0.1:31246
    - 127.0.0.1:31248
    - 127.0.0.1:31250
    - 127.0.0.1:31252
    repair: automatic
seaweedfs:
  store:
    masters:
    - 127.0.0.1:31257.31258
    - 127.0.0.1:31259.31260
    - 127.0.0.1:31261.31262
    repair: automatic
    grace_s: 10
    rate_mib: 0
    default_policy: true
peers:
- id: s1
  raft: 127.0.0.1:31226
  link: 127.0.0.1:31225
  api: https://127.0.0.1:31224
- id: s2
  raft: 127.0.0.1:31229
  link: 127.0.0.1:31228
  api: https://127.0.0.1:31227
- id: s3
  raft: 127.0.0.1:31232
  link: 127.0.0.1:31231
  api: https://127.0.0.1:31230
listen:
  raft: 127.0.0.1:31226
  link: 127.0.0.1:31225
  api: 127.0.0.1:31224
data_dir: /tmp/quorate-fixture/data/s1
tls:
  ca: /tmp/quorate-fixture/pki/ca.crt
  cert: /tmp/quorate-fixture/pki/s1.crt
  key: /tmp/quorate-fixture/pki/s1.key
renewal:
  ca_key: /tmp/quorate-fixture/pki/ca.key
tokens_file: /tmp/quorate-fixture/secrets/tokens.json
raft_profile: balanced
upgrade_patience_s: 600
