node: mariadb-1
cluster: mariadb
supervisors:
- address: supervisor-0.supervisors.quorate.svc.cluster.local:7002
- address: supervisor-1.supervisors.quorate.svc.cluster.local:7002
- address: supervisor-2.supervisors.quorate.svc.cluster.local:7002
door:
  listen: 0.0.0.0:3306
  direct_clients: false
  connections_max: 4096
relay:
  listen: 127.0.0.1:3307
server:
  home: /var/lib/quorate/mariadb
  socket: /tmp/mariadbd.sock
  server_id: 12
  sizes:
    buffer_pool_mib: 1228
    redo_log_mib: 307
tls:
  ca: /etc/quorate/secrets/ca.crt
  cert: /etc/quorate/secrets/mariadb-1.crt
  key: /etc/quorate/secrets/mariadb-1.key
secrets_dir: /etc/quorate/secrets
metrics:
  listen: 0.0.0.0:9104
timing:
  report_ms: 100
  failsafe_ttl_ms: 1500
  failsafe_after_ms: 500
  handover_wait_ms: 10000
  restart_after_ms: 5000
rebuild:
  bandwidth_mib: 64
  quarantine_days: 14
  quarantine_gib: 200
