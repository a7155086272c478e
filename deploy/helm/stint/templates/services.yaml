# The HTTP API, for applications.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "stint.name" . }}
  labels: { {{- include "stint.label" . -}} }
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- with .Values.service.ipFamilies }}
  ipFamilies: {{ toJson . }}
  {{- end }}
  selector: { {{- include "stint.label" . -}} }
  ports:
    - {name: http, port: 8080, targetPort: http{{ if .Values.secrets.tls }}, appProtocol: https{{ end }}}
    {{- if eq .Values.command "ratelimit" }}
    - {name: grpc, port: 8081, targetPort: grpc{{ if .Values.secrets.tls }}, appProtocol: tls{{ end }}}
    - {name: metrics, port: 9090, targetPort: metrics}
    {{- end }}
---
# Peer discovery. It includes pods that are not ready; otherwise pods that start together could
# not find each other and would never become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "stint.name" . }}-gossip
  labels: { {{- include "stint.label" . -}} }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { {{- include "stint.label" . -}} }
  ports:
    - {name: gossip, port: 7946, targetPort: 7946}
    - {name: gossip-udp, port: 7946, targetPort: 7946, protocol: UDP}
