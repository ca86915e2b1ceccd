id: s1
cluster:
  id: lab-zfwzsf
  name: lab
  nodes:
    m1:
      door: 127.0.0.1:15608
      priority: 100
    m2:
      door: 127.0.0.1:15610
      priority: 100
    m3:
      door: 127.0.0.1:15612
      priority: 100
  policy:
    lease_ttl_ms: 1500
    silence_floor_ms: 600
    silence_cap_ms: 2000
    stuck_commit_ms: 1000
    stalled_disk_ms: 1500
    replica_patience_ms: 1000
    freeze_limit_ms: 500
    router_patience_ms: 60000
    flap_budget: 10
    empty_ack_set: block
    read_fence: strict
peers:
- id: s1
  raft: 127.0.0.1:15601
  link: 127.0.0.1:15600
  api: https://127.0.0.1:15599
- id: s2
  raft: 127.0.0.1:15604
  link: 127.0.0.1:15603
  api: https://127.0.0.1:15602
- id: s3
  raft: 127.0.0.1:15607
  link: 127.0.0.1:15606
  api: https://127.0.0.1:15605
listen:
  raft: 127.0.0.1:15601
  link: 127.0.0.1:15600
  api: 127.0.0.1:15599
data_dir: /tmp/quorate-fixture/data/s1
tls:
  ca: /tmp/quorate-fixture/pki/ca.crt
  cert: /tmp/quorate-fixture/pki/s1.crt
  key: /tmp/quorate-fixture/pki/s1.key
tokens_file: /tmp/quorate-fixture/secrets/tokens.json
raft_profile: balanced
