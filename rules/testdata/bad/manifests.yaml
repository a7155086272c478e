---
apiVersion: v1
kind: ConfigMap
metadata: {name: stint-rules}
data:
  rules.yaml: |
    routes: {default: 100/s}
---
apiVersion: v1
kind: Service
