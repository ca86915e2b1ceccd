router: r1
cluster: lab-lvly5r
supervisors:
  s1: 127.0.0.1:31225
  s2: 127.0.0.1:31228
  s3: 127.0.0.1:31231
listen:
  rw: 127.0.0.1:31220
  ro: 127.0.0.1:31221
  tunnel: 127.0.0.1:31222
  admin: 127.0.0.1:31223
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
  - 127.0.0.1:31242
  - 127.0.0.1:31244
  - 127.0.0.1:31246
  - 127.0.0.1:31248
  - 127.0.0.1:31250
  - 127.0.0.1:31252
  cluster: cache
  listen: 127.0.0.1:31254
  cache: 127.0.0.1:31255
  user: null
  password_file: null
  wait_ms: 5000
  cache_wait_ms: 50
  cache_keep_s: 0
s3:
  gateways:
  - 127.0.0.1:31273
  - 127.0.0.1:31275
  filers:
  - 127.0.0.1:31269
  - 127.0.0.1:31271
  filers_paired: true
  listen: 127.0.0.1:31256
  wait_ms: 60000
  spool_dir: null
  spool_mb: 1024
  cache:
    buckets:
    - models
    dir: /tmp/quorate-fixture/data/r1/s3
    size_mb: 1024
