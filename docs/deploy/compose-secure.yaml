# Three nodes with TLS, authentication and a continuous backup, on one machine. Create the secret
# first: see "Docker Compose" in README.md.
#
name: fanfold-secure
x-service: &service
  build: {context: ../.., dockerfile: docs/deploy/Containerfile}
  restart: unless-stopped
  stop_grace_period: 30s
  secrets: [secret]
x-node: &node
  <<: *service
  environment:
    FANFOLD_CONFIG_HOSTS: n1,n2,n3
    FANFOLD_CONFIG_SECRET_FILE: /run/secrets/secret
    FANFOLD_CONFIG_DATA: /data/node
services:
  n1: {<<: *node, command: [server, --id=n1], volumes: ["n1:/data"], ports: ["127.0.0.1:7500:7400"]}
  n2: {<<: *node, command: [server, --id=n2], volumes: ["n2:/data"], ports: ["127.0.0.1:7510:7400"]}
  n3: {<<: *node, command: [server, --id=n3], volumes: ["n3:/data"], ports: ["127.0.0.1:7520:7400"]}
  backup:
    <<: *service
    command: [backup, /data/current/, --follow, --keep=48, "--hosts=n1,n2,n3", --secret-file=/run/secrets/secret]
    volumes: # not a named volume, which `down --volumes` would delete together with the data
      - {type: bind, source: /srv/fanfold-secure/backups, target: /data, bind: {create_host_path: false}}
volumes: {n1: {}, n2: {}, n3: {}}
secrets:
  secret: {file: /srv/fanfold-secure/secret} # outside the checkout, which the image's build copies
