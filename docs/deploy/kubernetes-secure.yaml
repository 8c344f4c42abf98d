# Three nodes with TLS, authentication and a continuous backup. Set your image in both places, and
# create the two Secrets first: see "Kubernetes procedures" in README.md.
#
# Clients use fanfold-secure-api:7400, or fanfold-secure-api.NAMESPACE.svc:7400 from other Kubernetes
# namespaces.
apiVersion: v1
kind: Service
metadata:
  name: fanfold-secure-api
  labels: {app: fanfold-secure}
spec:
  selector: {app: fanfold-secure}
  ports:
    - {name: api, port: 7400, targetPort: api}
---
apiVersion: v1
kind: Service
metadata:
  name: fanfold-secure
  labels: {app: fanfold-secure}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # nodes must resolve each other before they are ready
  selector: {app: fanfold-secure}
  ports:
    - {name: api, port: 7400}
    - {name: raft, port: 7401}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fanfold-secure
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: fanfold-secure}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: fanfold-secure
spec:
  serviceName: fanfold-secure
  replicas: 3 # to change it, follow "Scaling" in README.md
  # With Delete, scaling to zero would destroy every copy of the data.
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  # A rolling update ignores the disruption budget, and can delete a pod while another is down.
  updateStrategy: {type: OnDelete} # rollout.sh replaces the pods
  podManagementPolicy: Parallel # bootstrapping needs all pods
  selector:
    matchLabels: {app: fanfold-secure}
  template:
    metadata:
      labels: {app: fanfold-secure}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: fanfold-secure}
      containers:
        - name: fanfold
          image: registry.example.com/fanfold:1
          args:
            - server
            - --id=$(POD).fanfold-secure # so that a node's identity does not depend on DNS
            - --hosts=fanfold-secure-0.fanfold-secure
            - --hosts=fanfold-secure-1.fanfold-secure
            - --hosts=fanfold-secure-2.fanfold-secure
            - --secret-file=/secret/secret
            - --data=/data/node
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: api, containerPort: 7400}
            - {name: raft, containerPort: 7401}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          startupProbe: # allows an hour to replay a long log
            httpGet: {path: /livez, port: api, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe: # passes without a leader, because a restart would prolong the outage
            httpGet: {path: /livez, port: api, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi} # the node sizes its caches to this
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /secret, readOnly: true} # a subPath would not follow a changed secret
      volumes:
        - {name: secret, secret: {secretName: fanfold-secure, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fanfold-secure-backup
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: fanfold-secure-backup}
  template:
    metadata:
      labels: {app: fanfold-secure-backup}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
      automountServiceAccountToken: false
      enableServiceLinks: false
      containers:
        - name: backup
          image: registry.example.com/fanfold:1
          args:
            - backup
            - $(DESTINATION)
            - --follow
            - --keep=48
            - --address=fanfold-secure-api:7400
            - --secret-file=/secret/secret
          env:
            - name: DESTINATION # required, because Kubernetes would pass an undefined variable on as text
              valueFrom: {secretKeyRef: {name: fanfold-secure-backup, key: DESTINATION}}
          envFrom:
            - secretRef: {name: fanfold-secure-backup} # the bucket's credentials, which the nodes do not get
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
      volumes:
        - {name: secret, secret: {secretName: fanfold-secure, defaultMode: 0440}}
