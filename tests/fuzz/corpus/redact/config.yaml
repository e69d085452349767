extensions: {basicauth: {client_auth: {username: u, password: "hunter2"}}, opamp: {server: {ws: {endpoint: "wss://u:p@host/v1/opamp", headers: {Authorization: "Bearer abc.def.ghi"}}}}}
receivers: {postgresql: {endpoint: "localhost:5432", password: "${env:PG_PASSWORD}"}, nop: null}
exporters:
  otlphttp: {endpoint: "https://user:pass@example.com?token=abc", headers: {x-api-key: "0123456789abcdef0123456789abcdef"}, tls: {key_file: /etc/key.pem}}
  awss3: {access_key_id: AKIAIOSFODNN7EXAMPLE}
processors: {redaction: {blocked_values: ["4[0-9]{12}"]}}
service: {pipelines: {logs: {receivers: [nop], processors: [redaction], exporters: [otlphttp]}}}
