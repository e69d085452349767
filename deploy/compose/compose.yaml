# For trying Muster on one machine. There are no tokens and no TLS, so ports are published on loopback only.
name: muster
services:
  muster:
    image: ${MUSTER_IMAGE:-muster:0.7.0}
    pull_policy: never
    command: [serve, --opamp-listen=0.0.0.0:4320, --api-listen=0.0.0.0:4321, --insecure-public]
    read_only: true
    ports: ["127.0.0.1:4321:4321"]
    volumes:
      - muster:/var/lib/muster
      - ./family.yaml:/etc/muster/family.yaml:ro
  collector:
    image: ${COLLECTOR_IMAGE:-muster-collector:0.158.0}
    pull_policy: never
    depends_on: [muster]
    read_only: true
    ports: ["127.0.0.1:4318:4318"]
    volumes:
      - collector:/var/lib/otelcol
      - ./supervisor.yaml:/etc/otelcol/supervisor.yaml:ro
volumes:
  muster:
  collector:
