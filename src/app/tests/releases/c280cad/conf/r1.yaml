router: r1
cluster: lab-zfwzsf
supervisors:
  s1: 127.0.0.1:15600
  s2: 127.0.0.1:15603
  s3: 127.0.0.1:15606
listen:
  rw: 127.0.0.1:15596
  ro: 127.0.0.1:15597
  tunnel: 127.0.0.1:15598
  admin: null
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
  causal: session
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
server:
  proxy_protocol: none
local_infile: true
