# A cluster with TLS and a continuous backup. README.md lists the secrets to create first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - kubernetes.yaml
  - kubernetes-backup.yaml
patches:
  - path: kubernetes-tls.yaml
images:
  - name: registry.example.com/fanfold
    newName: registry.example.com/fanfold # your image
    newTag: "1"
