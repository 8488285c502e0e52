# An image that starts like Redis's. It also contains kvstore, kv_client, kv_proxy, kvcluster and
# redis-cli. Build it from the root of the source tree. With Podman, add --format docker for the
# health check.
#   docker build -f deploy/docker/Dockerfile -t localhost/kvcluster:0.9.0 .
# `--target remote` adds the libraries for backups in S3 and GCS.

# Any image of Debian 12.
ARG BASE_IMAGE=debian:12-slim

FROM ${BASE_IMAGE} AS system
# The images of Redis and Valkey use these names and ID 999, so their volumes belong to this user.
RUN groupadd --gid 999 redis \
 && useradd --system --uid 999 --gid 999 --home-dir /data --shell /usr/sbin/nologin redis \
 && groupadd --non-unique --gid 999 valkey \
 && useradd --system --non-unique --uid 999 --gid 999 --shell /usr/sbin/nologin valkey \
 && apt-get update \
 && apt-get upgrade -y \
 && apt-get install -y --no-install-recommends ca-certificates python3 redis-tools \
 && apt-get clean \
 && find /usr/share/doc ! -type d ! -name copyright -delete \
 && rm -rf /var/lib/apt/lists/* /var/cache/debconf/*-old /usr/share/info/* /usr/share/locale/* \
      /usr/share/man/* /usr/lib/*/gconv /usr/bin/redis-benchmark /usr/bin/redis-check-*

FROM system AS build
RUN apt-get update \
 && apt-get install -y --no-install-recommends binutils python3-venv \
 && python3 -m venv /opt/kvcluster
# PEM certificates that pip needs for a proxy or a mirror. They do not become part of the image.
ARG EXTRA_CA_CERTS
ENV PIP_CERT=/etc/ssl/certs/ca-certificates.crt
RUN echo "$EXTRA_CA_CERTS" >>"$PIP_CERT"
# "source" compiles the wheel. "dist" uses the one that ./dev release wrote to dist/.
ARG WHEEL_FROM=source
COPY cmake/debian_packages.txt /tmp/
RUN if [ "$WHEEL_FROM" != dist ]; then \
      apt-get update && apt-get install -y --no-install-recommends \
        $(cat /tmp/debian_packages.txt) python3-dev; \
    fi
WORKDIR /source
COPY . .
RUN if [ "$WHEEL_FROM" != dist ]; then \
      rm -rf dist && CMAKE_BUILD_PARALLEL_LEVEL=$(cmake/jobs.sh) \
        /opt/kvcluster/bin/pip wheel --verbose --no-deps --wheel-dir dist . && rm -rf build; \
    fi
# election_test and zstandard's backend for PyPy are left out. Bytecode is
# written only for the modules that the commands always load.
RUN cd /opt/kvcluster \
 && bin/pip install --no-cache-dir --no-compile /source/dist/*.whl \
 && bin/pip uninstall --yes pip setuptools \
 && rm bin/election_test lib/*/site-packages/zstandard/_cffi.*.so \
 && find lib -name '*.so' -size +1M -exec strip {} + \
 && bin/python -c 'import kvcluster.cli.app, kvcluster.cli.entry_point, pyrage, zstandard' \
 && bin/kvcluster redis-server --version

FROM build AS build-remote
RUN python3 -m venv /tmp/installer \
 && /tmp/installer/bin/pip --python /opt/kvcluster/bin/python install --no-cache-dir \
      "$(echo dist/*.whl)[remote]"

# Copying the system into one layer drops the files that the upgrade has replaced or removed.
FROM scratch AS common
COPY --from=system / /
COPY deploy/docker/docker-entrypoint.sh deploy/docker/healthcheck.sh \
     deploy/docker/redis-server.sh /usr/local/bin/
COPY LICENSE licenses /usr/share/doc/kvcluster/
# Every user ID can write to a new volume, which inherits the mode of /data.
RUN cd /usr/local/bin \
 && ln -s redis-server.sh redis-server \
 && ln -s redis-server.sh valkey-server \
 && ln -s /usr/bin/redis-cli . \
 && ln -s /usr/bin/redis-cli valkey-cli \
 && install -d -m 1777 -o redis -g redis /data \
 && install -d -o redis -g redis /etc/kvcluster
ENV PATH=/opt/kvcluster/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    KVCLUSTER_IN_IMAGE=1 \
    KVCLUSTER_RUN_AS=redis
WORKDIR /data
VOLUME /data
EXPOSE 6379
# The start period ends at the first success. It allows for loading or verifying a large data set.
HEALTHCHECK --interval=5s --timeout=3s --start-period=1h --retries=3 CMD ["healthcheck.sh"]
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]

FROM common AS remote
COPY --from=build-remote /opt/kvcluster /opt/kvcluster

FROM common
COPY --from=build /opt/kvcluster /opt/kvcluster
