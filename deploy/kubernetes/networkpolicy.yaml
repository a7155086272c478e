# Allows gossip only between Stint pods, and HTTP from this namespace and labelled namespaces.
# The HTTP API has no authentication: any client can read, reset and ban keys.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: stint
  labels: {app.kubernetes.io/name: stint}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: stint}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: stint}
      ports:
        - {port: gossip}
        - {port: gossip-udp, protocol: UDP}
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: {stint-client: "true"}
      ports:
        - {port: http}
