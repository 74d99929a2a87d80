# A fleet of three daemons. docs/production/hosting.md says how to use it, and what is not tested.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sync-daemon
spec:
  replicas: 3
  selector:
    matchLabels: { app: sync-daemon }
  template:
    metadata:
      labels: { app: sync-daemon }
    spec:
      automountServiceAccountToken: false
      # Kubernetes would add variables such as SYNC_DAEMON_PORT, which look like settings.
      enableServiceLinks: false
      # Longer than the shutdown delay plus the shutdown timeout.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: sync-daemon
          image: sync-daemon # Replace this with your build of dist/Dockerfile.
          ports:
            - { name: http, containerPort: 7420 }
          env:
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Your public name, and the names of the Service. Change cluster.local if your cluster has another domain.
            - name: SYNC_HOSTS
              value: "sync.example,sync-daemon,sync-daemon.$(POD_NAMESPACE),sync-daemon.$(POD_NAMESPACE).svc,sync-daemon.$(POD_NAMESPACE).svc.cluster.local"
            - { name: SYNC_ORIGINS, value: "https://notes.example" }
            - name: SYNC_STORE
              valueFrom: { secretKeyRef: { name: sync-daemon, key: store } }
            - name: SYNC_BUS
              valueFrom: { secretKeyRef: { name: sync-daemon, key: bus } }
            - { name: SYNC_DATA_DIR, value: "" } # overrides the image's setting
            - { name: SYNC_KEYS, value: /etc/sync-daemon/keys }
            # Allows plain HTTP from the ingress. Clients still need tokens.
            - { name: SYNC_INSECURE, value: "true" }
            # All connections come from the addresses of the ingress.
            - { name: SYNC_MAX_PER_ADDRESS, value: "100000" }
            - { name: SYNC_SHUTDOWN_DELAY, value: 10s }
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
          # See docs/production/sizing.md.
          resources:
            requests: { cpu: 500m, memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: secrets, mountPath: /etc/sync-daemon, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: sync-daemon, defaultMode: 0440 }
---
apiVersion: v1
kind: Service
metadata:
  name: sync-daemon
spec:
  selector: { app: sync-daemon }
  ports:
    - { name: http, port: 7420, targetPort: http }
