apiVersion: v2
name: muster
description: Muster, a control plane for OpenTelemetry collectors
type: application
version: 0.7.0
appVersion: 0.7.0
# For StatefulSet start ordinals and the preStop sleep action.
kubeVersion: ">=1.30.0-0"
