# Shows alerts in Alertmanager's UI. To send notifications, set platform.monitoring.alertmanager_secret.
route:
  receiver: none
  group_by: [alertname, cluster, pool]
receivers:
  - name: none
