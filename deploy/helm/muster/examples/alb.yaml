# The AWS Load Balancer Controller, which creates an Application Load Balancer for each host. They are internal unless
# you add `alb.ingress.kubernetes.io/scheme: internet-facing`.
ingress:
  className: alb
  opamp:
    host: opamp.example.com
    annotations:
      alb.ingress.kubernetes.io/certificate-arn: arn:aws:acm:REGION:ACCOUNT:certificate/ID
      alb.ingress.kubernetes.io/listen-ports: '[{"HTTPS": 443}]'
      alb.ingress.kubernetes.io/target-type: ip
      alb.ingress.kubernetes.io/backend-protocol: HTTPS
      alb.ingress.kubernetes.io/healthcheck-protocol: HTTPS
      alb.ingress.kubernetes.io/healthcheck-path: /readyz
  api:
    host: muster.example.com
    annotations:
      alb.ingress.kubernetes.io/certificate-arn: arn:aws:acm:REGION:ACCOUNT:certificate/ID
      alb.ingress.kubernetes.io/listen-ports: '[{"HTTPS": 443}]'
      alb.ingress.kubernetes.io/target-type: ip
      alb.ingress.kubernetes.io/backend-protocol: HTTPS
      # GRPC would refuse the console's pages. With HTTP2, scripts that call the JSON API must use HTTP/2 too.
      alb.ingress.kubernetes.io/backend-protocol-version: HTTP2
      alb.ingress.kubernetes.io/healthcheck-protocol: HTTPS
      alb.ingress.kubernetes.io/healthcheck-path: /readyz

# The subnets of the load balancers.
trustedProxies: [10.0.0.0/24]
