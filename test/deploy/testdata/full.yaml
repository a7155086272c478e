# Chart values that turn on every option.
image: {repository: registry.example/stint, tag: "1.0", pullPolicy: Always}
imagePullSecrets: [{name: registry}]
secrets: {clusterKey: stint-keys, tokens: tokens, tls: tls, clientCA: ca, redis: redis}
allowedHosts: [limits.example]
state: {enabled: true, storageClassName: fast}
goMemLimit: 450MiB
service: {annotations: {team: edge}, ipFamilyPolicy: RequireDualStack, ipFamilies: [IPv6, IPv4]}
serviceMonitor:
  enabled: true
  labels: {release: prometheus}
  tlsConfig: {serverName: stint, ca: {secret: {name: ca, key: ca.crt}}}
extraArgs: [--max-keys=10000]
clusterLabel: edge
networkPolicy: {extraIngress: [{ports: [{port: 15008}]}]}
extraEnv: [{name: STINT_MAX_OVERRIDES, value: "1000"}]
extraVolumes: [{name: scratch, emptyDir: {}}]
extraVolumeMounts: [{name: scratch, mountPath: /scratch}]
podAnnotations: {team: edge}
podLabels: {team: edge}
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: edge, operator: Exists}]
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone, labelSelector: {matchLabels: {team: edge}}}]
priorityClassName: high
