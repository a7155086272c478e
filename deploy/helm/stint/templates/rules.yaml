# Every node reloads these rules when they change. See docs/reference/rules.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "stint.name" . }}-rules
  labels: { {{- include "stint.label" . -}} }
data:
  {{- dict "rules.yaml" .Values.rules | toYaml | nindent 2 }}
{{- if eq .Values.command "ratelimit" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "stint.name" . }}-envoy
  labels: { {{- include "stint.label" . -}} }
data:
  {{- range $name, $text := .Values.ratelimit.rules }}
  {{- dict (printf "%s.yaml" $name) $text | toYaml | nindent 2 }}
  {{- end }}
{{- else if .Values.ratelimit.rules }}
{{- fail "ratelimit.rules requires command: ratelimit" }}
{{- end }}
