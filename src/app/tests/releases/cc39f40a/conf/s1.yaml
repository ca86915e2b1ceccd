id: s1
clusters:
  lab:
    engine: mariadb
    id: lab-vz1rh5
    nodes:
      m1:
        door: 127.0.0.1:23692
        priority: 100
      m2:
        door: 127.0.0.1:23695
        priority: 100
      m3:
        door: 127.0.0.1:23698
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
    - 127.0.0.1:23701
    - 127.0.0.1:23703
    - 127.0.0.1:23705
    - 127.0.0.1:23707
    - 127.0.0.1:23709
    - 127.0.0.1:23711
    repair: automatic
seaweedfs:
  store:
    masters:
    - 127.0.0.1:23716.23717
    - 127.0.0.1:23718.23719
    - 127.0.0.1:23720.23721
    repair: automatic
    grace_s: 10
    rate_mib: 0
    default_policy: true
peers:
- id: s1
  raft: 127.0.0.1:23685
  link: 127.0.0.1:23684
  api: https://127.0.0.1:23683
- id: s2
  raft: 127.0.0.1:23688
  link: 127.0.0.1:23687
  api: https://127.0.0.1:23686
- id: s3
  raft: 127.0.0.1:23691
  link: 127.0.0.1:23690
  api: https://127.0.0.1:23689
listen:
  raft: 127.0.0.1:23685
  link: 127.0.0.1:23684
  api: 127.0.0.1:23683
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
