apiVersion: v2
name: muster-collectors
description: OpenTelemetry collectors that get their configs from Muster
type: application
version: 0.7.0
# The version of the Supervisor and the collector.
appVersion: 0.158.0
kubeVersion: ">=1.30.0-0"
