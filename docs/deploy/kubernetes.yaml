# Three nodes on Kubernetes. Workers and programs get the addresses fanfold-0.fanfold:7400,fanfold-1.fanfold:7400,fanfold-2.fanfold:7400.
# These names hold within the namespace. For callers in others, write .fanfold.NAMESPACE.svc for .fanfold in the arguments, too: they are sent to the leader by its name.
# Build the image of the Containerfile, push it to your registry, and name it below.
# Whoever reaches its ports owns the cluster: give the nodes certificates (docs/security.md), or let a NetworkPolicy say who does.
apiVersion: v1
kind: Service
metadata:
  name: fanfold
  labels: {app: fanfold}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes find each other before they are ready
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
  replicas: 3
  podManagementPolicy: Parallel # one alone founds nothing
  selector:
    matchLabels: {app: fanfold}
  template:
    metadata:
      labels: {app: fanfold}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
      automountServiceAccountToken: false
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
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: api, containerPort: 7400}
            - {name: raft, containerPort: 7401}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          startupProbe: # a node that has much to read again answers when it is done: it gets an hour
            httpGet: {path: /livez, port: api}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe: # stays green without a leader: a restart would make that longer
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
            requests: {cpu: "1", memory: 1Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}
