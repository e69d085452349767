# The ingress-nginx controller.
ingress:
  className: nginx
  opamp:
    host: opamp.example.com
    tlsSecret: muster-public
    annotations:
      nginx.ingress.kubernetes.io/backend-protocol: HTTPS
      # The default of 1 MiB is less than a large effective config. Muster applies its own limits.
      nginx.ingress.kubernetes.io/proxy-body-size: 64m
      nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
      nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
  api:
    host: muster.example.com
    tlsSecret: muster-public
    annotations:
      # Forwards every request over HTTP/2, including those of the console and the JSON API.
      nginx.ingress.kubernetes.io/backend-protocol: GRPCS
      nginx.ingress.kubernetes.io/proxy-body-size: 64m
      nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
      nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"

# The addresses of the controller's pods.
trustedProxies: [10.0.0.0/24]
