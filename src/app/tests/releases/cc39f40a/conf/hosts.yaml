# Enter your hosts, then run `quorate init` again. docs/install.md lists all settings.
hosts:  # name: IPv4 address or DNS name
  db1: 192.0.2.1
  db2: 192.0.2.2
  db3: 192.0.2.3
  app1: 192.0.2.4
supervisors: [db1, db2, db3]
routers: [app1]
mariadb: {hosts: [db1, db2, db3], buffer_pool_mib: 1024}
# redis: {hosts: [db1, db2, db3], maxmemory_mib: 1024}
# seaweedfs: {hosts: [db1, db2, db3], min_free_percent: 15}
# accounts: {shop: {databases: [shop]}}
# backup: {host: db3, repository: /mnt/backup/quorate}
# notify: {smtp: {server: "mail.example.org:587", from: quorate@example.org, to: [ops@example.org]}}
# port_offset: 200  # to run beside existing servers
# router: {reads: {max_lag_ms: 2000}}
# inference: {servers: [{host: 192.0.2.5}, {host: 192.0.2.6}]}
