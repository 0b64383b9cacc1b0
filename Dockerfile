# An Archipelago node, or the CLI. BASE must be an image with Node 24, npm and a shell; if none can be pulled,
# scripts/base-image.sh builds one.
# The image supports only the `file` store: it has no RADOS binding, and no tools for host devices or file systems. The
# Helm chart uses that of debian/Dockerfile.
ARG BASE=node:24-bookworm-slim
FROM ${BASE}
LABEL org.opencontainers.image.title="Archipelago" \
      org.opencontainers.image.description="Thin, distributed disks for virtual machines" \
      org.opencontainers.image.licenses="Apache-2.0"

WORKDIR /opt/archipelago
COPY package.json package-lock.json .npmrc ./
# The optional dependencies are Node, which the base image has, and pins, which the lock file repeats. `--omit=optional`
# would also omit esbuild's program. Native packages are prebuilt and need no install scripts.
RUN npm pkg delete optionalDependencies && npm ci --omit=dev --ignore-scripts && npm cache clean --force
COPY LICENSE ./
COPY bin bin
COPY src src
# The optional read helper, memory trimmer and native cipher, if `npm ci` has built them in the checkout. The patterns
# may match nothing, but COPY needs one source that exists.
COPY LICENSE buil[d]/archipelago_reads.node buil[d]/archipelago_trim.node buil[d]/archipelago_xts.node build/

# The default data directory of `up`.
WORKDIR /var/lib/archipelago
RUN chown 1000:1000 .
USER 1000:1000
ENTRYPOINT ["node", "/opt/archipelago/bin/archipelago.js"]
