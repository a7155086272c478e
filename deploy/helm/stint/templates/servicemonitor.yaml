{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "stint.name" . }}
  labels:
    {{- merge (include "stint.label" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: { {{- include "stint.label" . -}} }
  endpoints:
    - interval: {{ .Values.serviceMonitor.interval | quote }}
      {{- if eq .Values.command "ratelimit" }}
      port: metrics
      {{- else }}
      port: http
      {{- if .Values.secrets.tls }}
      {{- if not .Values.serviceMonitor.tlsConfig }}
      {{- fail "Prometheus cannot verify secrets.tls: set serviceMonitor.tlsConfig" }}
      {{- end }}
      scheme: https
      tlsConfig: {{- toYaml .Values.serviceMonitor.tlsConfig | nindent 8 }}
      {{- end }}
      {{- end }}
{{- end }}
