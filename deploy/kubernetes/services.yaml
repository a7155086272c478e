# Generated from deploy/helm/stint by make manifests. DO NOT EDIT.
# The HTTP API, for applications.
apiVersion: v1
kind: Service
metadata:
  name: stint
  labels: {app.kubernetes.io/name: stint}
spec:
  selector: {app.kubernetes.io/name: stint}
  ports:
    - {name: http, port: 8080, targetPort: http}
---
# Peer discovery. It includes pods that are not ready; otherwise pods that start together could
# not find each other and would never become ready.
apiVersion: v1
kind: Service
metadata:
  name: stint-gossip
  labels: {app.kubernetes.io/name: stint}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: stint}
  ports:
    - {name: gossip, port: 7946, targetPort: 7946}
    - {name: gossip-udp, port: 7946, targetPort: 7946, protocol: UDP}
