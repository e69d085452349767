# For both charts. OpenShift's restricted-v2 assigns these IDs from the namespace's range, and refuses fixed ones.
podSecurityContext:
  runAsUser: null
  runAsGroup: null
  fsGroup: null
