router: r1
cluster: lab-vz1rh5
supervisors:
  s1: 127.0.0.1:23684
  s2: 127.0.0.1:23687
  s3: 127.0.0.1:23690
listen:
  rw: 127.0.0.1:23679
  ro: 127.0.0.1:23680
  tunnel: 127.0.0.1:23681
  admin: 127.0.0.1:23682
  proxy_from: []
tls:
  ca: /tmp/quorate-fixture/pki/ca.crt
  cert: /tmp/quorate-fixture/pki/r1.crt
  key: /tmp/quorate-fixture/pki/r1.key
state_file: /tmp/quorate-fixture/data/r1/routes.json
threads: 1
limits:
  max_connections: 16384
  hold_max: 1024
  hold_wait_ms: 10000
  dial_timeout_ms: 1000
  drain_ms: 1000
  hand_over_ms: 600000
  handshake_ms: 10000
  slow_statement_ms: 1000
reads:
  max_lag_ms: 1000
  primary: fallback
  monitor_ms: 100
  causal_wait_ms: 1000
pool:
  max_backends: 512
  waiters_max: 4096
  wait_ms: 10000
  idle_max: 64
  idle_total: 256
  keep_ms: 60000
  idle_ms: 5000
service:
  user: quorate_router
  password_file: /tmp/quorate-fixture/secrets/router
  refresh_ms: 10000
credentials_file: null
client_tls: null
self_signed_tls: true
server:
  proxy_protocol: none
local_infile: true
redis:
  nodes:
  - 127.0.0.1:23701
  - 127.0.0.1:23703
  - 127.0.0.1:23705
  - 127.0.0.1:23707
  - 127.0.0.1:23709
  - 127.0.0.1:23711
  cluster: cache
  listen: 127.0.0.1:23713
  cache: 127.0.0.1:23714
  user: null
  password_file: null
  wait_ms: 4000
  cache_wait_ms: 50
  cache_keep_s: 0
s3:
  gateways:
  - 127.0.0.1:23732
  - 127.0.0.1:23734
  filers:
  - 127.0.0.1:23728
  - 127.0.0.1:23730
  filers_paired: true
  listen: 127.0.0.1:23715
  wait_ms: 60000
  spool_dir: null
  spool_mb: 1024
  cache:
    buckets:
    - models
    dir: /tmp/quorate-fixture/data/r1/s3
    size_mb: 1024
