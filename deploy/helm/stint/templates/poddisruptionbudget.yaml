{{- if .Values.podDisruptionBudget.enabled -}}
# Evict one pod at a time, so that its replacement can get the current usage from a peer.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "stint.name" . }}
  labels: { {{- include "stint.label" . -}} }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { {{- include "stint.label" . -}} }
{{- end }}
