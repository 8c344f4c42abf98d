# A continuous backup of the cluster in kubernetes.yaml to a bucket. README.md describes its secrets.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fanfold-backup
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: fanfold-backup}
  template:
    metadata:
      labels: {app: fanfold-backup}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
      automountServiceAccountToken: false
      enableServiceLinks: false
      containers:
        - name: backup
          image: registry.example.com/fanfold:1
          args: [backup, $(DESTINATION), --address=fanfold-api:7400, --follow, --keep=48, --key-file=/key/backup.key]
          envFrom:
            - secretRef: {name: fanfold-backup}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          volumeMounts:
            - {name: key, mountPath: /key, readOnly: true}
      volumes:
        - {name: key, secret: {secretName: fanfold-backup-key, defaultMode: 0440}}
