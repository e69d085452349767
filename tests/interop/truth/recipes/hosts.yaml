apiVersion: muster/v1
kind: Family
metadata: {name: hosts}
spec:
  precedence: 1
  telemetry: {interval: 2s, errors: true}
  durability: {directory: "${env:VOLUME}"}
  roles:
    # Every host reads its application's log.
    - name: agent
      selector: role = agent
      config: |
        receivers:
          file_log:
            include: ["${env:LOG_FILE}"]
            start_at: beginning
            operators:
              - type: regex_parser
                regex: '^(?P<level>\w+) '
                severity: {parse_from: attributes.level}
        exporters:
          otlp_http: {endpoint: "http://$SINK", encoding: json, compression: none}
        service:
          telemetry:
            metrics: {readers: [{pull: {exporter: {prometheus: {host: 127.0.0.1, port: "${env:METRICS_PORT}"}}}}]}
          pipelines:
            logs: {receivers: [file_log], exporters: [otlp_http]}
