apiVersion: muster/v1
kind: Family
metadata: {name: kubernetes}
spec:
  # A pod that keeps its uid gets the add-ons of its new values.
  ownerChange: auto
  # Only the chart reports workload.id, so these roles leave other collectors alone.
  roles:
    - name: gateway
      selector: "role = gateway, k8s.cluster.name, workload.id"
      configFile: gateway.yaml
    - name: agent
      after: [gateway]
      selector: "role = agent, k8s.cluster.name, workload.id"
      configFile: agent.yaml
      # For the chart's values agent.podLogs and agent.kubeletMetrics.
      addons:
        - name: pods
          selector: "muster.pod_logs = true"
          follows: logs
          configFile: pod-logs.yaml
        - name: kubelet
          selector: "muster.kubelet_metrics = true"
          follows: metrics
          configFile: kubelet-metrics.yaml
    - name: cluster
      after: [gateway]
      selector: "role = cluster, k8s.cluster.name, workload.id"
      configFile: cluster.yaml
---
# For the first rollout, when the collectors carry no data yet.
apiVersion: muster/v1
kind: Plan
metadata: {name: first-install}
spec:
  waves:
    - {size: 1, soak: 2s}
    - {size: 100%}
