router: ""
cluster: mariadb
supervisors:
  supervisor-0: supervisor-0.supervisors.quorate.svc.cluster.local:7002
  supervisor-1: supervisor-1.supervisors.quorate.svc.cluster.local:7002
  supervisor-2: supervisor-2.supervisors.quorate.svc.cluster.local:7002
listen:
  rw: 0.0.0.0:3306
  ro: 0.0.0.0:3307
  tunnel: null
  admin: 0.0.0.0:9105
  proxy_from: []
tls:
  ca: /etc/quorate/ca.crt
  cert: /run/quorate/router.crt
  key: /run/quorate/router.key
enrolment:
  api:
  - https://supervisor-0.supervisors.quorate.svc.cluster.local:7003
  - https://supervisor-1.supervisors.quorate.svc.cluster.local:7003
  - https://supervisor-2.supervisors.quorate.svc.cluster.local:7003
  token_file: /var/run/secrets/quorate/token
state_file: /run/quorate/routes.json
threads: 1
limits:
  max_connections: 4096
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
  password_file: /etc/quorate/router
  refresh_ms: 10000
credentials_file: null
client_tls: null
self_signed_tls: true
server:
  proxy_protocol: none
local_infile: true
redis:
  nodes:
  - redis-0.redis-nodes.quorate.svc.cluster.local:6379
  - redis-1.redis-nodes.quorate.svc.cluster.local:6379
  - redis-2.redis-nodes.quorate.svc.cluster.local:6379
  - redis-3.redis-nodes.quorate.svc.cluster.local:6379
  - redis-4.redis-nodes.quorate.svc.cluster.local:6379
  - redis-5.redis-nodes.quorate.svc.cluster.local:6379
  listen: 0.0.0.0:6379
  cache: 0.0.0.0:6380
  user: quorate-router
  password_file: /etc/quorate/router.redis
  tls:
    ca: /etc/quorate/ca.crt
    cert: /run/quorate/router.crt
    key: /run/quorate/router.key
    name: redis.quorate
  wait_ms: 3000
  cache_wait_ms: 50
  cache_keep_s: 0
  keyless_scripts: guard
s3:
  gateways:
  - seaweedfs-filer-0.seaweedfs-filer.quorate.svc.cluster.local:8334
  - seaweedfs-filer-1.seaweedfs-filer.quorate.svc.cluster.local:8334
  filers:
  - seaweedfs-filer-0.seaweedfs-filer.quorate.svc.cluster.local:8888
  - seaweedfs-filer-1.seaweedfs-filer.quorate.svc.cluster.local:8888
  filers_paired: true
  filers_tls: true
  gateways_tls: true
  listen: 0.0.0.0:8333
  wait_ms: 50000
  spool_dir: /var/spool/quorate
  spool_mb: 1024
  cache: null
  refuse_sse: true
