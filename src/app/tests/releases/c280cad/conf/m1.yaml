node: m1
cluster: lab-zfwzsf
supervisors:
- address: 127.0.0.1:15600
- address: 127.0.0.1:15603
- address: 127.0.0.1:15606
door:
  listen: 127.0.0.1:15608
  direct_clients: true
  connections_max: 16384
relay:
  listen: 127.0.0.1:15609
server:
  home: /tmp/quorate-fixture/data/m1
  socket: /tmp/quorate-fixture/run/m1.sock
  server_id: 11
  template: /tmp/quorate-fixture/data/template/data
  sizes:
    buffer_pool_mib: 48
    redo_log_mib: 32
    connections_max: 500
    binlog_mib: 64
    binlog_days: 7
tls:
  ca: /tmp/quorate-fixture/pki/ca.crt
  cert: /tmp/quorate-fixture/pki/m1.crt
  key: /tmp/quorate-fixture/pki/m1.key
secrets_dir: /tmp/quorate-fixture/secrets
timing:
  report_ms: 100
  failsafe_ttl_ms: 1500
  failsafe_after_ms: 500
  handover_wait_ms: 10000
  restart_after_ms: 5000
