# Sealog on PostgreSQL: a holder and a standby. For its secrets and its first start, see
# docs/operate/kubernetes-database.md. Each setting is the environment variable for a flag of `sealog serve`.
apiVersion: v1
kind: Service
metadata:
  name: sealog
  labels: { app.kubernetes.io/name: sealog }
spec:
  # The standby refuses connections, and a client then tries again.
  selector: { app.kubernetes.io/name: sealog }
  ports:
    - { name: clients, port: 7070 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sealog
  labels: { app.kubernetes.io/name: sealog }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: sealog }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sealog
  labels: { app.kubernetes.io/name: sealog }
spec:
  replicas: 2
  # A rollout waits as long as the startup probe.
  progressDeadlineSeconds: 3600
  # An old pod stops only after a new one has tested its KEK and the database.
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app.kubernetes.io/name: sealog }
  template:
    metadata:
      labels: { app.kubernetes.io/name: sealog }
    spec:
      automountServiceAccountToken: false
      # Service links can add variables such as SEALOG_PORT, which Sealog would mistake for settings.
      enableServiceLinks: false
      # An instance stops within 30 s.
      terminationGracePeriodSeconds: 40
      # Use different machines where possible. The pods that a rollout replaces do not count.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: sealog }
                matchLabelKeys: [pod-template-hash]
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: sealog
          image: sealog:3.0.0
          args: [serve]
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: SEALOG_DATABASE
              valueFrom: { secretKeyRef: { name: sealog-database, key: url } }
            # A mistyped database or log name must not give an empty store.
            - { name: SEALOG_REQUIRE_INTACT_LOG, value: "true" }
            - { name: SEALOG_LISTEN, value: "0.0.0.0:7070" }
            # Access files get this address, so it must outlast the pod.
            - { name: SEALOG_ADVERTISE, value: "sealog.$(NAMESPACE).svc:7070" }
            - { name: SEALOG_METRICS_LISTEN, value: "0.0.0.0:9464" }
            - { name: SEALOG_KEK_FILE, value: /etc/sealog/kek }
          ports:
            - { name: clients, containerPort: 7070 }
            - { name: metrics, containerPort: 9464 }
          # An instance that finds no holder loads the store before it answers any probe. It gets an hour.
          startupProbe:
            httpGet: { path: /healthz, port: metrics, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: { path: /healthz, port: metrics, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A standby never passes /readyz, so a rollout would wait for that forever.
          readinessProbe:
            httpGet: { path: /healthz, port: metrics, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            # Many watchers need more.
            requests: { cpu: 250m, memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: cache, mountPath: /var/lib/sealog }
            - { name: secrets, mountPath: /etc/sealog, readOnly: true }
      volumes:
        - { name: cache, emptyDir: {} }
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: { name: sealog-kek }
              # The certificate of the database's authority, if the URL names one.
              - secret: { name: sealog-authority, optional: true }
