# Patches that enable TLS; kustomization.yaml applies them. Pods pick up renewed secrets without a restart.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: fanfold
spec:
  template:
    spec:
      containers:
        - name: fanfold
          env:
            - name: POD # must precede its use
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: FANFOLD_CONFIG_TLS, value: /tls/$(POD)}
          startupProbe: {httpGet: {scheme: HTTPS}}
          livenessProbe: {httpGet: {scheme: HTTPS}}
          readinessProbe: {httpGet: {scheme: HTTPS}}
          volumeMounts:
            - {name: tls-0, mountPath: /tls/fanfold-0, readOnly: true}
            - {name: tls-1, mountPath: /tls/fanfold-1, readOnly: true}
            - {name: tls-2, mountPath: /tls/fanfold-2, readOnly: true}
      volumes:
        - {name: tls-0, secret: {secretName: tls-fanfold-0, defaultMode: 0440}}
        - {name: tls-1, secret: {secretName: tls-fanfold-1, defaultMode: 0440}}
        - {name: tls-2, secret: {secretName: tls-fanfold-2, defaultMode: 0440}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fanfold-backup
spec:
  template:
    spec:
      containers:
        - name: backup
          env:
            - {name: FANFOLD_TLS, value: /tls/backup}
          volumeMounts:
            - {name: tls, mountPath: /tls/backup, readOnly: true}
      volumes:
        - {name: tls, secret: {secretName: tls-backup, defaultMode: 0440}}
