# Masks email addresses, card numbers and tokens in the logs, traces and metrics of every family, and counts what still leaves.
# To find out first where they occur, change the action to `count`, which changes no data.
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
    tolerance: 0.1%   # of agent time may lack counts, as when a pod is killed; exposure has no tolerance
    patterns:
      - email
      - card
      - token
      # - {name: employee-id, regex: 'EMP-[0-9]{6}', examples: [EMP-004711]}
