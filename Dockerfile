# One Archipelago daemon, or its command line. BASE is an image with Node 24, npm and a shell; where none can be pulled,
# scripts/base-image.sh makes one.
# The image supports only the `file` store: it has no RADOS binding, and no tools for host devices or file systems. The Kubernetes manifests do not use it.
ARG BASE=node:24-bookworm-slim
FROM ${BASE}
LABEL org.opencontainers.image.title="Archipelago" \
      org.opencontainers.image.description="Thin, distributed disks for virtual machines" \
      org.opencontainers.image.licenses="Apache-2.0"

WORKDIR /opt/archipelago
COPY package.json package-lock.json .npmrc ./
# The Node among the optional packages would be a second one. Native packages come built, so no script has to run.
RUN npm ci --omit=dev --omit=optional --ignore-scripts && npm cache clean --force
COPY LICENSE ./
COPY bin bin
COPY src src

# Where `up` keeps its data unless it is told otherwise.
WORKDIR /var/lib/archipelago
RUN chown 1000:1000 .
USER 1000:1000
ENTRYPOINT ["node", "/opt/archipelago/bin/archipelago.js"]
