# Masks email addresses, card numbers, tokens, passwords, API keys and cookies in the logs, traces and metrics of every family,
# and counts what still leaves. To find out first where they occur, change the action to `count`, which changes no data.
# docs/reference/masking.md lists what each pattern finds and what it costs.
#
#   muster apply -f personal-data.yaml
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
    # Covers brief unknown time, as while a queue from before masking drains. Exposure has no tolerance.
    tolerance: 0.1%
    # How often collectors send their counts, in families without `telemetry`. Each gate waits for one export.
    interval: 10s
    patterns:
      - email
      - card
      - token
      - credentials
      # - {name: employee-id, regex: 'EMP-[0-9]{6}', examples: [EMP-004711]}
    # `credentials` has names such as password and api_key. "*token" would also mask fields such as time_to_first_token.
    keys: [token, "*-token", "*secret", "*cookie", "*authorization", cvv, cvc]
