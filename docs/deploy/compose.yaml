# A three-node cluster on one machine, for evaluation: docker compose -f docs/deploy/compose.yaml up
#
# Clients get the addresses 127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420.
# The nodes use host networking, and listen only on loopback.
name: fanfold
x-node: &node
  build: {context: ../.., dockerfile: docs/deploy/Containerfile}
  network_mode: host
  restart: on-failure
  stop_grace_period: 30s
  environment:
    FANFOLD_CONFIG_PEERS: n1=127.0.0.1:7401/127.0.0.1:7400,n2=127.0.0.1:7411/127.0.0.1:7410,n3=127.0.0.1:7421/127.0.0.1:7420
    FANFOLD_CONFIG_WAIT_FOR_PEERS: "true"
services:
  n1:
    <<: *node
    command: [server, --id=n1, --data=/data/node, --api=127.0.0.1:7400, --raft=127.0.0.1:7401]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    command: [server, --id=n2, --data=/data/node, --api=127.0.0.1:7410, --raft=127.0.0.1:7411]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    command: [server, --id=n3, --data=/data/node, --api=127.0.0.1:7420, --raft=127.0.0.1:7421]
    volumes: ["n3:/data"]
volumes: {n1: {}, n2: {}, n3: {}}
