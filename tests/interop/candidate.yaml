# The collector that the upgrade tests move to. It is newer than that of collector.yaml and has fewer components.
# Its modules are locked in candidate/go.mod: see README.md, "Raising versions".
dist:
  name: otelcol-test
  description: Newer collector of the Muster interop tests
  module: muster.test/otelcol-test
  version: 0.160.0
  output_path: sources

receivers:
  - gomod: go.opentelemetry.io/collector/receiver/otlpreceiver v0.160.0

processors:
  - gomod: go.opentelemetry.io/collector/processor/batchprocessor v0.160.0

exporters:
  - gomod: go.opentelemetry.io/collector/exporter/otlphttpexporter v0.160.0
  - gomod: go.opentelemetry.io/collector/exporter/debugexporter v0.160.0

providers:
  - gomod: go.opentelemetry.io/collector/confmap/provider/envprovider v1.66.0
  - gomod: go.opentelemetry.io/collector/confmap/provider/fileprovider v1.66.0
  - gomod: go.opentelemetry.io/collector/confmap/provider/yamlprovider v1.66.0
