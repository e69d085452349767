# One canary, then all other agents, without a soak. A plan for a real fleet soaks for minutes to hours.
apiVersion: muster/v1
kind: Plan
metadata: { name: demo }
spec:
  waves: [{ size: 1 }, { size: 100% }]
