# A three-node Sealog cluster. For its secrets and the next steps, see docs/operate/kubernetes.md.
# Each setting is the environment variable for a flag of `sealog serve`.
apiVersion: v1
kind: Service
metadata:
  name: sealog
  labels: { app.kubernetes.io/name: sealog }
spec:
  clusterIP: None
  # The nodes must resolve each other to create the cluster, and they become ready only afterwards.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: sealog }
  ports:
    - { name: clients, port: 7070 }
    - { name: peers, port: 7170 }
    - { name: metrics, port: 9464 }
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
kind: StatefulSet
metadata:
  name: sealog
  labels: { app.kubernetes.io/name: sealog }
spec:
  serviceName: sealog
  replicas: 3
  # A pod becomes ready only once a majority runs, so no pod may wait for another.
  podManagementPolicy: Parallel
  # To upgrade, delete the pods yourself: one at a time, the leader last.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app.kubernetes.io/name: sealog }
  template:
    metadata:
      labels: { app.kubernetes.io/name: sealog }
    spec:
      automountServiceAccountToken: false
      # Service links can add variables such as SEALOG_PORT, which Sealog would mistake for settings.
      enableServiceLinks: false
      # A node stops within 30 s.
      terminationGracePeriodSeconds: 40
      # Spread the pods, so that losing a machine loses only one member.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: sealog }
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: sealog
          image: sealog:3.0.0
          args: [serve]
          env:
            - name: SEALOG_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: SEALOG_LISTEN, value: "0.0.0.0:7070" }
            - { name: SEALOG_ADVERTISE, value: "$(SEALOG_NAME).sealog.$(NAMESPACE).svc:7070" }
            - { name: SEALOG_PEER_LISTEN, value: "0.0.0.0:7170" }
            - { name: SEALOG_PEER_ADVERTISE, value: "$(SEALOG_NAME).sealog:7170" }
            - { name: SEALOG_METRICS_LISTEN, value: "0.0.0.0:9464" }
            - name: SEALOG_BOOTSTRAP
              value: sealog-0=sealog-0.sealog:7170,sealog-1=sealog-1.sealog:7170,sealog-2=sealog-2.sealog:7170
            - { name: SEALOG_BOOTSTRAP_SECRET, value: /etc/sealog/secret }
            - { name: SEALOG_KEK_FILE, value: /etc/sealog/kek }
          ports:
            - { name: clients, containerPort: 7070 }
            - { name: peers, containerPort: 7170 }
            - { name: metrics, containerPort: 9464 }
          # A node that has lost its state rebuilds it from the log before it answers any probe.
          startupProbe:
            httpGet: { path: /healthz, port: metrics, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /healthz, port: metrics, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            # Many watchers or a large state need more: see docs/operate/deploy.md, "Memory".
            requests: { cpu: 250m, memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/sealog }
            - { name: secrets, mountPath: /etc/sealog, readOnly: true }
      volumes:
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: { name: sealog-kek }
              # This secret is no longer needed once the cluster has been created.
              - secret: { name: sealog-bootstrap, optional: true }
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: { app.kubernetes.io/name: sealog }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
