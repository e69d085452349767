apiVersion: muster/v1
kind: Family
metadata: {name: a, owner: b}
spec:
  precedence: 100
  roles:
    - {name: gateway, selector: "role = gateway", configFile: gateway.yaml, baseline: "x: 1"}
    - name: agent
      after: [gateway]
      selector: "role = agent, env in (prod, staging)"
      config: {a.yaml: "receivers: {nop: {}}", b.yaml: "exporters: {nop: {}}"}
  policies: [{require: {pipeline: logs, processor: redaction}}, {forbid: {kind: exporter, component: debug}}]
---
apiVersion: muster/v1
kind: Plan
metadata: {name: careful}
spec: {waves: [{size: 1, soak: 2m}, {size: 10%, soak: 1h30m, gate: {success: 99.5%, maxFailures: 1%, minSample: 20}}, {size: 100%}], onStop: roll back all}
