# The manifests of release 0.1.0. Current manifests must apply over them.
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
---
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
    - {name: gossip, port: 7946, targetPort: gossip}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stint
  labels: {app.kubernetes.io/name: stint}
spec:
  serviceName: stint-gossip
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: stint}
  template:
    metadata:
      labels: {app.kubernetes.io/name: stint}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: stint}
      containers:
        - name: stint
          image: stint
          args:
            - serve
            - --name=$(POD_NAME)
            - --http=0.0.0.0:8080
            - --gossip=0.0.0.0:7946
            - --advertise=$(POD_IP):7946
            - --join=dns+stint-gossip:7946
            - --key-file=/etc/stint/keys/stint.keys
            - --config=/etc/stint/rules/rules.yaml
            - --linger=5s
            - --log=json
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: http, containerPort: 8080}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 1
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: keys, mountPath: /etc/stint/keys, readOnly: true}
            - {name: rules, mountPath: /etc/stint/rules, readOnly: true}
      volumes:
        - name: keys
          secret: {secretName: stint-keys, defaultMode: 0440}
        - name: rules
          configMap: {name: stint-rules}
---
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
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: stint
  labels: {app.kubernetes.io/name: stint}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: stint}
