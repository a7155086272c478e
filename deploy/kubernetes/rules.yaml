# Every node reloads these rules when they change. See docs/rules.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: stint-rules
  labels: {app.kubernetes.io/name: stint}
data:
  rules.yaml: |
    limits:
      api: 100/s burst=200
    routes:
      default: [api]
