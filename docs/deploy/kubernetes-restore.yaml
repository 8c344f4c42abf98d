# Restores the newest backup into the volume of fanfold-0. README.md has the whole procedure.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-fanfold-0
  labels: {app: fanfold}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 50Gi}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: fanfold-restore
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
      automountServiceAccountToken: false
      enableServiceLinks: false
      containers:
        - name: restore
          image: registry.example.com/fanfold:1
          args: [restore, $(DESTINATION), --id=fanfold-0, --data=/data/node, --key-file=/key/backup.key]
          envFrom:
            - secretRef: {name: fanfold-backup}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          resources:
            requests: {cpu: "1", memory: 2Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: key, mountPath: /key, readOnly: true}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-fanfold-0}}
        - {name: key, secret: {secretName: fanfold-backup-key, defaultMode: 0440}}
