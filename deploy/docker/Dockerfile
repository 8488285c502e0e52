# The server (kvstore), the client (kv_client) and the admin command (kvcluster).
# Build it from the root of the source tree. With Podman, add --format docker for the health check.
#   docker build -f deploy/docker/Dockerfile -t localhost/kvcluster:0.2.0 .

# Any image of Debian 12.
ARG BASE_IMAGE=debian:12-slim

FROM ${BASE_IMAGE} AS runtime
RUN apt-get update \
 && apt-get upgrade -y \
 && apt-get install -y --no-install-recommends ca-certificates python3 \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*

FROM runtime AS build
RUN apt-get update \
 && apt-get install -y --no-install-recommends python3-venv \
 && python3 -m venv /opt/kvcluster
# "source" compiles the wheel. "dist" uses the one that ./dev release wrote to dist/.
ARG WHEEL_FROM=source
RUN if [ "$WHEEL_FROM" != dist ]; then \
      apt-get update && apt-get install -y --no-install-recommends \
        g++ cmake ninja-build libabsl-dev libasio-dev libb2-dev libcli11-dev libfmt-dev \
        libgoogle-perftools-dev liblmdb-dev liblua5.1-0-dev libspdlog-dev libssl-dev \
        nlohmann-json3-dev python3-dev; \
    fi
WORKDIR /source
COPY . .
RUN if [ "$WHEEL_FROM" != dist ]; then \
      rm -rf dist && CMAKE_BUILD_PARALLEL_LEVEL=$(nproc) \
        /opt/kvcluster/bin/pip wheel --verbose --no-deps --wheel-dir dist . && rm -rf build; \
    fi
RUN /opt/kvcluster/bin/pip install --no-cache-dir "$(echo dist/*.whl)[remote]" \
 && /opt/kvcluster/bin/pip uninstall --yes pip setuptools

FROM runtime
RUN groupadd --gid 10001 kvcluster \
 && useradd --uid 10001 --gid 10001 --no-create-home --shell /usr/sbin/nologin kvcluster \
 && install -d -m 0700 -o kvcluster -g kvcluster /var/lib/kvcluster /etc/kvcluster
COPY --from=build /opt/kvcluster /opt/kvcluster
COPY deploy/docker/healthcheck.sh /usr/local/bin/healthcheck
COPY LICENSE licenses /usr/share/doc/kvcluster/
ENV PATH=/opt/kvcluster/bin:/usr/local/bin:/usr/bin:/bin \
    KVSTORE_DATA_DIR=/var/lib/kvcluster \
    KVSTORE_HTTP_PORT=9101
USER 10001:10001
WORKDIR /var/lib/kvcluster
VOLUME /var/lib/kvcluster
# 9001 serves clients and peers. 9101 serves /metrics, /healthz, /readyz and /status.
EXPOSE 9001 9101
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 CMD ["healthcheck"]
ENTRYPOINT ["kvstore"]
