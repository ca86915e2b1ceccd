receivers:
  otlp:
    protocols:
      http: { endpoint: ":4318" }
exporters:
  jaeger_storage_exporter: { trace_storage: recent }
extensions:
  jaeger_storage:
    backends:
      recent:
        memory: { max_traces: 20000 }
  jaeger_query:
    storage: { traces: recent }
    http: { endpoint: ":16686" }
service:
  extensions: [jaeger_storage, jaeger_query]
  pipelines:
    traces: { receivers: [otlp], exporters: [jaeger_storage_exporter] }
