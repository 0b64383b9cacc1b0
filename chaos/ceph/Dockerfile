# For `docker compose` with Ceph: a node with the store `rados`, and Ceph's own programs. BASE is Debian with Node 24 and npm.
ARG BASE=node:24-bookworm-slim
FROM ${BASE}
RUN apt-get update && \
    apt-get install --yes --no-install-recommends ceph-common ceph-mon ceph-osd g++ libradospp-dev && \
    rm -rf /var/lib/apt/lists/*
WORKDIR /opt/archipelago
COPY package.json package-lock.json .npmrc ./
# The base image has Node, which is an optional dependency. `--omit=optional` would also omit esbuild's program.
RUN npm pkg delete optionalDependencies && npm ci --omit=dev --ignore-scripts && npm cache clean --force
COPY bin bin
COPY chaos chaos
COPY scripts scripts
COPY src src
RUN sh scripts/build-rados.sh
USER 1000:1000
ENTRYPOINT ["node", "/opt/archipelago/bin/archipelago.js"]
