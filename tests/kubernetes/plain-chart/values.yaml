image: {repository: otel/opentelemetry-collector-contrib, tag: 0.158.0}
replicaCount: 2
presets:
  kubernetesAttributes: {enabled: false}
  logsCollection: {enabled: false}
command: {name: "", extraArgs: []}
config:
  extensions:
    health_check: {endpoint: "${env:MY_POD_IP}:13133"}
  receivers:
    otlp:
      protocols:
        grpc: {endpoint: "${env:MY_POD_IP}:4317"}
        http: {endpoint: "${env:MY_POD_IP}:4318"}
  processors:
    batch: {}
    resource:
      attributes: [{key: collector, value: "${env:OTEL_K8S_POD_NAME} on ${env:OTEL_K8S_NODE_NAME}", action: upsert}]
  exporters:
    debug: {verbosity: detailed}
  service:
    extensions: [health_check]
    telemetry:
      resource: {host.name: "${env:OTEL_K8S_NODE_NAME}", k8s.pod.ip: "${env:OTEL_K8S_POD_IP}"}
      metrics:
        readers: [{pull: {exporter: {prometheus: {host: "${env:MY_POD_IP}", port: 8888}}}}]
    pipelines:
      logs: {receivers: [otlp], processors: [resource, batch], exporters: [debug]}
