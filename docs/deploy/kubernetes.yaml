# A three-node cluster on Kubernetes. Build the Containerfile, push the image, and set its name below.
#
# Clients use fanfold-api:7400, or fanfold-api.NAMESPACE.svc:7400 from other Kubernetes namespaces.
# The nodes are fanfold-0.fanfold:7400,fanfold-1.fanfold:7400,fanfold-2.fanfold:7400.
#
# With this file alone, anyone who can reach the ports has full access. kustomization.yaml adds TLS
# and a backup.
apiVersion: v1
kind: Service
metadata:
  name: fanfold-api
  labels: {app: fanfold}
spec:
  selector: {app: fanfold}
  ports:
    - {name: api, port: 7400, targetPort: api}
---
apiVersion: v1
kind: Service
metadata:
  name: fanfold
  labels: {app: fanfold}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # nodes must resolve each other before they are ready
  selector: {app: fanfold}
  ports:
    - {name: api, port: 7400}
    - {name: raft, port: 7401}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fanfold
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: fanfold}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: fanfold
spec:
  serviceName: fanfold
  replicas: 3 # to change it, follow "Scaling" in README.md
  # With Delete, scaling to zero would destroy every copy of the data.
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  podManagementPolicy: Parallel # bootstrapping needs all pods
  selector:
    matchLabels: {app: fanfold}
  template:
    metadata:
      labels: {app: fanfold}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: fanfold}
      containers:
        - name: fanfold
          image: registry.example.com/fanfold:1
          command: [/fanfold, server]
          args:
            - --id=$(POD)
            - --data=/data/node
            - --raft=0.0.0.0:7401
            - --raft-advertise=$(POD).fanfold:7401
            - --api=0.0.0.0:7400
            - --api-advertise=$(POD).fanfold:7400
            - --peers=fanfold-0=fanfold-0.fanfold:7401/fanfold-0.fanfold:7400,fanfold-1=fanfold-1.fanfold:7401/fanfold-1.fanfold:7400,fanfold-2=fanfold-2.fanfold:7401/fanfold-2.fanfold:7400
            - --wait-for-peers
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: FANFOLD_TOKEN # lets an empty node join a cluster that has tokens but no TLS
              valueFrom: {secretKeyRef: {name: fanfold-join, key: token, optional: true}}
          ports:
            - {name: api, containerPort: 7400}
            - {name: raft, containerPort: 7401}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          startupProbe: # allows an hour to replay a long log
            httpGet: {path: /livez, port: api}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe: # passes without a leader, because a restart would prolong the outage
            httpGet: {path: /livez, port: api}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: api}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi} # the node sizes its caches to this
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}
