# Generated from deploy/helm/stint by make manifests. DO NOT EDIT.
# Evict one pod at a time, so that its replacement can get the current usage from a peer.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: stint
  labels: {app.kubernetes.io/name: stint}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: stint}
