apiVersion: v2
appVersion: "0.2.0"
description: A MariaDB tier that stays open for writes, with its supervisors and routers
kubeVersion: ">=1.28.0-0"
name: quorate
type: application
version: "0.2.0"
