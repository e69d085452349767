# The recommended overlay, for collectors that have Muster's processor, such as otelcol-muster. It masks all that
# personal-data.yaml does, and also passwords, API keys, cookies and authorization headers, with less CPU.
# Both files name the same overlay, so apply only one. Applying this one later replaces the other in one rollout.
# processor/README.md lists what each pattern finds.
#
#   muster apply -f personal-data-native.yaml
#   muster rollout start overlay/personal-data
#   muster leaks
apiVersion: muster/v1
kind: Overlay
metadata:
  name: personal-data
  owner: security
spec:
  sensitive:
    action: mask
    native: ["*"]
    # Covers brief unknown time, as while a queue from before masking drains. Exposure has no tolerance.
    tolerance: 0.1%
    # How often collectors send their counts, in families without `telemetry`. Each gate waits for one export.
    interval: 10s
    patterns:
      - email
      - card
      - token
      - credentials
      # Also built in: iban, us-ssn, phone, ip and private-ip.
    # `credentials` already covers names such as password, api_key and private_key.
    keys: ["*token", "*secret", "*cookie", "*authorization", cvv, cvc]
