# The image of the Helm chart: the Debian package, and the programs that device helpers and the CSI driver run.
#
#   npm run package && docker build --file debian/Dockerfile --tag NAME dist
#
# BASE must have the Debian release on which the package was built, or a later one. Only Debian's testing suite has a
# librados that reads the keys of a new Ceph cluster. For keys of the type aes, debian:12-slim works too.
ARG BASE=debian:forky-slim
FROM ${BASE}
LABEL org.opencontainers.image.title="Archipelago" \
      org.opencontainers.image.description="Distributed block and object storage for Kubernetes" \
      org.opencontainers.image.licenses="Apache-2.0"

# State directories on hosts outlive the image, so the user has a fixed id.
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
      bzip2 ca-certificates e2fsprogs kmod librados2 mount passwd perl-base qemu-utils util-linux xfsprogs xz-utils zstd \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/*.bin /var/cache/apt/archives/*.deb \
 && groupadd --gid 61007 archipelago \
 && useradd --uid 61007 --gid archipelago --home-dir /nonexistent --no-create-home --shell /usr/sbin/nologin archipelago

# The host's kernel mounts what these tools create, and may be as old as Linux 5.14. Their newer defaults need later ones.
RUN sed -i 's/,orphan_file//' /etc/mke2fs.conf \
 && dpkg-divert --local --rename "$(command -v mkfs.xfs)" \
 && printf '#!/bin/sh\nexec mkfs.xfs.distrib -c options=/usr/share/xfsprogs/mkfs/lts_5.15.conf "$@"\n' \
      | install /dev/stdin /usr/sbin/mkfs.xfs

# Selects one package if the directory has several.
ARG VERSION=*
COPY archipelago_${VERSION}_*.deb /tmp/packages/
RUN set -- /tmp/packages/*.deb \
 && if [ $# != 1 ] || [ ! -e "$1" ]; then \
      echo "expected one package, but found: $(ls /tmp/packages). Select one with --build-arg VERSION=VERSION" >&2; exit 1; \
    fi \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends "$1" \
 && rm -rf /tmp/packages /var/cache/apt/*.bin

USER 61007:61007
ENTRYPOINT ["archipelago"]
