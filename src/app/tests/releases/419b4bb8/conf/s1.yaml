id: s1
clusters:
  lab:
    engine: mariadb
    id: lab-fshyqc
    nodes:
      m1:
        door: 127.0.0.1:31698
        priority: 100
      m2:
        door: 127.0.0.1:31701
        priority: 100
      m3:
        door: 127.0.0.1:31704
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
    - 127.0.0.1:31707
    - 127.0.0.1:31709
    - 127.0.0.1:31711
    - 127.0.0.1:31713
    - 127.0.0.1:31715
    - 127.0.0.1:31717
    repair: automatic
seaweedfs:
  store:
    masters:
    - 127.0.0.1:31722.31723
    - 127.0.0.1:31724.31725
    - 127.0.0.1:31726.31727
    repair: automatic
    grace_s: 10
    rate_mib: 0
peers:
- id: s1
  raft: 127.0.0.1:31691
  link: 127.0.0.1:31690
  api: https://127.0.0.1:31689
- id: s2
  raft: 127.0.0.1:31694
  link: 127.0.0.1:31693
  api: https://127.0.0.1:31692
- id: s3
  raft: 127.0.0.1:31697
  link: 127.0.0.1:31696
  api: https://127.0.0.1:31695
listen:
  raft: 127.0.0.1:31691
  link: 127.0.0.1:31690
  api: 127.0.0.1:31689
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
