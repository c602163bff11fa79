# The volume of sealog-0, and an idle pod in which you restore a snapshot onto that volume.
# See docs/operate/kubernetes.md, "Restore". Use the same image and storage as in kubernetes.yaml.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-sealog-0
  labels: { app.kubernetes.io/name: sealog }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 10Gi } }
---
apiVersion: v1
kind: Pod
metadata:
  name: sealog-restore
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  # As the first process of a container, `sleep` ignores SIGTERM.
  terminationGracePeriodSeconds: 1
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
      command: [sleep, infinity]
      env:
        - { name: SEALOG_KEK_FILE, value: /etc/sealog/kek }
      resources:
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
    - name: data
      persistentVolumeClaim: { claimName: data-sealog-0 }
    - name: secrets
      secret: { secretName: sealog-kek, defaultMode: 0440 }
