node: m1
cluster: lab-vz1rh5
supervisors:
- address: 127.0.0.1:23684
- address: 127.0.0.1:23687
- address: 127.0.0.1:23690
door:
  listen: 127.0.0.1:23692
  direct_clients: true
  connections_max: 16384
relay:
  listen: 127.0.0.1:23693
server:
  home: /tmp/quorate-fixture/data/m1
  socket: /tmp/quorate-fixture/run/m1.sock
  server_id: 11
  template: /tmp/quorate-fixture/data/template/data
  sizes: {}
tls:
  ca: /tmp/quorate-fixture/pki/ca.crt
  cert: /tmp/quorate-fixture/pki/m1.crt
  key: /tmp/quorate-fixture/pki/m1.key
secrets_dir: /tmp/quorate-fixture/secrets
metrics:
  listen: 127.0.0.1:23694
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
