# Three nodes on this host, one per container, sharing a `file` store in ./archipelago-data:
#
#   docker compose up --detach
#   npx archipelago cluster status
#   docker compose logs setup        # has the URL of the files page
#
# The same on a Ceph cluster with one monitor and one OSD, with all data in ./ceph-data:
#
#   docker compose --profile ceph up --detach c1 c2 c3
#   ARCHIPELAGO_SOCKET=ceph-data/archipelago/n1/admin.sock npx archipelago cluster status
#
# This file store is local to one host. The containers share the host's network and PID namespaces; a node uses the
# latter to prove that another node's process is dead. The data directory has the same path inside and outside the
# containers, so that socket paths work on both sides. Only its owner can open the sockets. The default is uid 1000, the
# first user on most hosts; other users must set `ARCHIPELAGO_USER=$(id -u):$(id -g)` for each command.

x-daemon: &daemon
  build: &build
    context: .
    args:
      BASE: ${BASE:-node:24-bookworm-slim}
  image: archipelago
  user: ${ARCHIPELAGO_USER:-1000:1000}
  network_mode: host
  pid: host
  volumes:
    - ${PWD}/archipelago-data:${PWD}/archipelago-data

x-ceph-daemon: &ceph-daemon
  <<: *daemon
  build:
    <<: *build
    dockerfile: chaos/ceph/Dockerfile
  image: archipelago-ceph
  profiles: [ceph]
  volumes:
    - ${PWD}/ceph-data:${PWD}/ceph-data

# Docker creates the directory with root as its owner.
x-directory: &directory
  user: "0"
  entrypoint:
    - sh
    - -ec
    - '[ "$$(stat -c %u:%g "$$DATA")" = "$$OWNER" ] || chown -R "$$OWNER" "$$DATA"'

# Creates each node's identity, ports and configuration once. An interrupted setup is resumed.
x-setup: &setup
  entrypoint:
    - sh
    - -ec
    - |
      ! node -e 'process.exit(require(process.argv[1]).firstVolumeMade ? 0 : 1)' "$$DATA/archipelago.json" 2>/dev/null || exit 0
      archipelago="node /opt/archipelago/bin/archipelago.js"
      $$archipelago up --data "$$DATA" --detach $$STORE
      $$archipelago down --data "$$DATA"

x-node: &node
  restart: unless-stopped
  # Time to hand the volumes over.
  stop_grace_period: 60s

x-file-node: &file-node
  <<: [*node, *daemon]
  depends_on:
    setup:
      condition: service_completed_successfully

x-ceph-node: &ceph-node
  <<: [*node, *ceph-daemon]
  # Makes Ceph stop after the nodes.
  depends_on:
    ceph:
      condition: service_healthy
    ceph-setup:
      condition: service_completed_successfully

services:
  directory:
    <<: [*directory, *daemon]
    environment:
      DATA: ${PWD}/archipelago-data
      OWNER: ${ARCHIPELAGO_USER:-1000:1000}
  setup:
    <<: [*setup, *daemon]
    depends_on:
      directory:
        condition: service_completed_successfully
    environment:
      DATA: ${PWD}/archipelago-data
      STORE: --store file
  n1:
    <<: *file-node
    command: ["node", "start", "--config", "${PWD}/archipelago-data/n1/node.toml"]
  n2:
    <<: *file-node
    command: ["node", "start", "--config", "${PWD}/archipelago-data/n2/node.toml"]
  n3:
    <<: *file-node
    command: ["node", "start", "--config", "${PWD}/archipelago-data/n3/node.toml"]

  ceph-directory:
    <<: [*directory, *ceph-daemon]
    environment:
      DATA: ${PWD}/ceph-data
      OWNER: ${ARCHIPELAGO_USER:-1000:1000}
  ceph:
    <<: [*node, *ceph-daemon]
    depends_on:
      ceph-directory:
        condition: service_completed_successfully
    entrypoint: ["node", "/opt/archipelago/chaos/ceph/main.ts"]
    command: ["up", "--foreground", "--data", "${PWD}/ceph-data/ceph"]
    healthcheck:
      test: ["CMD", "test", "-e", "${PWD}/ceph-data/ceph/complete"]
      interval: 2s
      retries: 60
  ceph-setup:
    <<: [*setup, *ceph-daemon]
    depends_on:
      ceph:
        condition: service_healthy
    environment:
      DATA: ${PWD}/ceph-data/archipelago
      STORE: --store rados --ceph-conf ${PWD}/ceph-data/ceph/ceph.conf
  c1:
    <<: *ceph-node
    command: ["node", "start", "--config", "${PWD}/ceph-data/archipelago/n1/node.toml"]
  c2:
    <<: *ceph-node
    command: ["node", "start", "--config", "${PWD}/ceph-data/archipelago/n2/node.toml"]
  c3:
    <<: *ceph-node
    command: ["node", "start", "--config", "${PWD}/ceph-data/archipelago/n3/node.toml"]
