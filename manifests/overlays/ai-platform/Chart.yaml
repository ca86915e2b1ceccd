apiVersion: v2
appVersion: "0.4.0"
description: High availability for MariaDB, Redis Cluster and SeaweedFS
kubeVersion: ">=1.28.0-0"
name: quorate
type: application
version: "0.4.0"
