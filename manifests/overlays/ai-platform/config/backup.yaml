id: backup
tier: mariadb
supervisors:
- supervisor-0.supervisors.quorate.svc.cluster.local:7002
- supervisor-1.supervisors.quorate.svc.cluster.local:7002
- supervisor-2.supervisors.quorate.svc.cluster.local:7002
tls:
  ca: /etc/quorate/secrets/ca.crt
  cert: /etc/quorate/secrets/backup.crt
  key: /etc/quorate/secrets/backup.key
repository:
  location: /repository/quorate
  key_file: /etc/quorate/repository/key
work_dir: /var/lib/quorate
work_dir_mib: 102400
mariadb:
  mariadb:
    router: 127.0.0.1:3308
    user: admin
    password_file: /etc/quorate/secrets/mariadb_admin
redis:
  redis:
    router: 127.0.0.1:6379
    password_file: /etc/quorate/secrets/redis
    tls:
      ca: /etc/quorate/secrets/ca.crt
      cert: /etc/quorate/secrets/backup.crt
      key: /etc/quorate/secrets/backup.key
      name: redis.quorate
redis_sidecar_dir: /var/lib/redis-scratch
seaweedfs:
  seaweedfs:
    endpoint: http://127.0.0.1:8333
    credentials_file: /etc/quorate/secrets/s3.env
    filers:
    - seaweedfs-filer-0.seaweedfs-filer.quorate.svc.cluster.local:8888
    - seaweedfs-filer-1.seaweedfs-filer.quorate.svc.cluster.local:8888
    filers_tls: true
files:
  configs:
  - /etc/quorate-backup/quorate.yaml
  - /etc/quorate-backup/quorate.lock
  secrets:
  - /etc/quorate/saved/secrets
metrics:
  listen: 0.0.0.0:9104
