# Waves for a demonstration: one agent, then a tenth, then everyone, with soaks that a person will sit through.
# A plan for a real fleet soaks for minutes to hours and gates on more than one agent.
apiVersion: muster/v1
kind: Plan
metadata: { name: demo }
spec:
  waves:
    - { size: 1, soak: 2s }
    - { size: 10%, soak: 3s, gate: { success: 99%, maxFailures: 1 } }
    - { size: 100% }
  onStop: hold
