# GKE Ingress, which creates an external Application Load Balancer for each host.
ingress:
  opamp:
    host: opamp.example.com
    tlsSecret: muster-public
    annotations: &ingress
      # GKE ignores ingress.className.
      kubernetes.io/ingress.class: gce
      kubernetes.io/ingress.allow-http: "false"
  api:
    host: muster.example.com
    tlsSecret: muster-public
    annotations: *ingress

service:
  annotations:
    cloud.google.com/neg: '{"ingress": true}'
    # WebSockets need HTTP/1.1 to the backend, and gRPC needs HTTP/2.
    cloud.google.com/app-protocols: '{"https-opamp": "HTTPS", "https-api": "HTTP2"}'
    cloud.google.com/backend-config: '{"default": "muster"}'

extraObjects:
  - apiVersion: cloud.google.com/v1
    kind: BackendConfig
    metadata: {name: muster}
    spec:
      # Without this, GKE expects 200 from `GET /`.
      healthCheck: {type: HTTPS, requestPath: /readyz}
      # The longest life of a WebSocket, a watch or a backup. The default is 30 s.
      timeoutSec: 86400

limits:
  # The load balancer reuses an idle connection for 600 s.
  keep_alive: 620s

# Google's front ends. Add the address of each Ingress, which they append to X-Forwarded-For.
trustedProxies: [35.191.0.0/16, 130.211.0.0/22]
