# Restores the newest backup into the volume of fanfold-secure-0: see "Restoring into volumes" in
# README.md. Do not run `kubectl delete` on this file, which would delete the restored volume too.
#
# The three lines that are commented out are for a backup that was encrypted with --key-file.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-fanfold-secure-0
  labels: {app: fanfold-secure}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 50Gi}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: fanfold-secure-restore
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
          args:
            - restore
            - $(DESTINATION)
            - --id=fanfold-secure-0.fanfold-secure # the node's whole entry in --hosts
            - --data=/data/node # for an earlier point in time, add --until here
            - --secret-file=/secret/secret
            #- --key-file=/key/backup.key
          env:
            - name: DESTINATION
              valueFrom: {secretKeyRef: {name: fanfold-secure-backup, key: DESTINATION}}
          envFrom:
            - secretRef: {name: fanfold-secure-backup}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          resources:
            requests: {cpu: "1", memory: 2Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /secret, readOnly: true}
            #- {name: key, mountPath: /key, readOnly: true}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-fanfold-secure-0}}
        - {name: secret, secret: {secretName: fanfold-secure, defaultMode: 0440}}
        #- {name: key, secret: {secretName: fanfold-backup-key, defaultMode: 0440}}
