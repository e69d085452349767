# Manifests that together use every key and variant. The line above each holds the hash that a released server gave it.
# Never edit a manifest or a hash here. Add a manifest for a new key.
--- # 873a49e3d40d7fa87ed9cc8ffe936ce4c3cba919ab178f0b4162d72539495e97
apiVersion: muster/v1
kind: Family
metadata: {name: minimal}
spec:
  precedence: -1
  roles: [{name: agent, selector: "*", configFile: file.yaml}]
--- # e6d4f4fc05d9d2cd18ec15a2764d26e96f65bac6adcd162b1052e7d59805c1da
apiVersion: muster/v1
kind: Family
metadata: {name: explicit-defaults}
spec:
  precedence: 0
  approvals: 0
  ownerChange: ask
  drift: report
  missingComponents: exclude
  telemetry: false
  roles: [{name: agent, selector: "*", configFile: file.yaml}]
--- # ce77379269e031f763a20312eef72df3af03c9e486aa63ecfe9ebb39006aedfd
apiVersion: muster/v1
kind: Family
metadata: {name: roles}
spec:
  precedence: 1
  roles:
    - name: comparisons
      selector: 'a == 1, b != "x y", c, !d, label:e = "q\"\\", f = ""'
      configFile: file.yaml
      baselineFile: file.yaml
    - name: sets-and-versions
      selector: 'a in (z, "x y"), b notin (2, 1), v >= 0.150, < 1.2.3.4, w > v1.0.0-rc.1, <= 2'
      after: [comparisons]
      config: &config |
        receivers: {nop: {}}
        exporters: {nop: {}}
        service: {pipelines: {logs: {receivers: [nop], exporters: [nop]}}}
      baseline: *config
    - name: patterns
      selector: 'a = web-*, b != db-?, c in (x*, "y*"), d notin (x*, y), e =~ "p\\d+", f !~ "a|b"'
      after: [sets-and-versions, comparisons]
      config: {b.yaml: *config, a.yaml: "processors: {batch: {}}"}
--- # 755d70f191b70f7b9c589b7987a20957d2e1080bd304c31673b34784184128d7
apiVersion: muster/v1
kind: Family
metadata: {name: policies}
spec:
  precedence: 2
  approvals: 2
  policies:
    - {require: {pipeline: traces, processor: redaction}}
    - {require: {pipeline: metrics/Own, processor: Batch}, where: env = Prod}
    - {forbid: {kind: receiver, component: Jaeger}, where: env = Prod}
    - {forbid: {kind: processors, component: filter}}
    - {forbid: {kind: exporter, component: debug}}
    - {forbid: {kind: extension, component: pprof}}
    - {forbid: {kind: connector, component: count}}
  roles: [{name: agent, selector: "*", configFile: file.yaml}]
--- # 61ba9bdd7e49328263b7c3000a701544798324e8cc18ef4a6bf392b43106544a
apiVersion: muster/v1
kind: Family
metadata: {name: settings}
spec:
  precedence: 3
  ownerChange: auto
  drift: re-offer
  missingComponents: block
  versions: {from: "0.150", below: 0.160.0-rc.1, behind: 2}
  identity: [k8s.node.name, host.name, "\u00e9 \" ' \\ \t \u200b"]
  roles: [{name: agent, selector: "*", configFile: file.yaml}]
--- # 9600f2363d6ec4fe6367a0564948a8d4b0f01ba8d2aa86e45fe8e74e75893427
apiVersion: muster/v1
kind: Family
metadata: {name: one-version-limit}
spec:
  precedence: 4
  versions: {behind: 0}
  roles: [{name: agent, selector: "*", configFile: file.yaml}]
--- # 86c31a67b3fb6188a51449a495790ec46d06b56f1ad2814a456180362a388131
apiVersion: muster/v1
kind: Family
metadata: {name: telemetry}
spec:
  precedence: 5
  telemetry: true
  roles: [{name: agent, selector: "*", configFile: file.yaml}]
--- # f50e2659c77696a6fa4ec612a963e033498f30a0cd0e9b9e01f3ea2fe032d115
apiVersion: muster/v1
kind: Family
metadata: {name: telemetry-options}
spec:
  precedence: 6
  telemetry:
    interval: 90s
    endpoint: https://muster.example:4320/v1/metrics
    tokenEnv: _TOKEN
    caFile: /etc/ssl/ca-1.pem
    certFile: 'C:\certs\"agent".pem'
    keyFile: "\u00e9\u2028\u2029\ufeff.pem"
    mayDrop: 12.5%
  roles: [{name: agent, selector: "*", configFile: file.yaml}]
--- # 841276967c653e5f8f42ea112ce54d2662add7bc1f723f8350134090ee1eca67
apiVersion: muster/v1
kind: Family
metadata: {name: telemetry-by-role}
spec:
  precedence: 7
  telemetry: {interval: 1500ms, tokenEnv: "No", mayDrop: {agent: 90%}}
  roles: [{name: agent, selector: "*", configFile: file.yaml}]
--- # b6699ed4d8139d7752212fd4f33d023af87a410a23181397c780d7e6febe3cbd
apiVersion: muster/v1
kind: Family
metadata: {name: telemetry-own-readers}
spec:
  precedence: 8
  telemetry: {interval: 2m, mayDrop: {"": 0%, agent: 0.001%}}
  roles:
    - name: agent
      selector: "*"
      config: |
        receivers: {nop: {}}
        exporters: {nop: {}}
        service:
          pipelines: {logs: {receivers: [nop], exporters: [nop]}}
          telemetry: {metrics: {readers: [{pull: {exporter: {prometheus: {host: localhost, port: 9999}}}}]}}
--- # 1b9fa78eabcb9ea40f09503a73a7a591089ea014f1c99e7019c4f860f5875fbd
apiVersion: muster/v1
kind: Plan
metadata: {name: minimal}
spec:
  waves: [{size: 100%}]
--- # e62aac0c0da919bf3d937ac3e7526e9901fb6f5c384c32a595b2d73da764697d
apiVersion: muster/v1
kind: Plan
metadata: {name: urgent-hold}
spec:
  urgent: true
  onStop: hold
  waves: [{size: 1, soak: 30s}, {size: 100%}]
--- # 96773ee934b0c69a1751567f97f2f7a9b9d4b8d490ffdaa0ccd66f140df251b9
apiVersion: muster/v1
kind: Plan
metadata: {name: interleaved}
spec:
  interleave: true
  onStop: roll back the wave
  waves: [{size: 0.5%}]
--- # a13b16e616c12621441898c3a998e5174a4049273437f8c5a55cf8fcf1d1d70f
apiVersion: muster/v1
kind: Plan
metadata: {name: gates}
spec:
  onStop: roll back all
  waves:
    - size: 10%
      selector: env in (prod, "x y")
      zone: eu "1"
      soak: 90s
      maxInFlight: 5
      maxUnreachable: 5%
      unreachableWait: 1m
      deadline: 1h
      gate:
        success: 97.5%
        maxFailures: 2
        minSample: 5
        checks:
          - converged
          - healthy
          - no restart loop
          - resource regression
          - {check: flow, observe: true}
          - promql: 'up{job="a\\b"} == 1'
          - webhook: https://gate.example/ok
          - person: "sre's \u00e9quipe"
    - {size: 100%, maxUnreachable: 3, gate: {maxFailures: 1%}}
