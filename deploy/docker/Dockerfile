# One node of kvcluster. Build it from the root of the repository:
#   docker build -f deploy/docker/Dockerfile -t kvcluster:0.1.0 .
FROM debian:12-slim AS build
RUN apt-get update \
 && apt-get install -y --no-install-recommends \
      g++ cmake ninja-build libabsl-dev libasio-dev libb2-dev libcli11-dev libfmt-dev \
      libgoogle-perftools-dev liblmdb-dev liblua5.1-0-dev libspdlog-dev libssl-dev nlohmann-json3-dev \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY CMakeLists.txt CMakePresets.json pyproject.toml ./
COPY cmake cmake
COPY cpp cpp
RUN cmake --preset release -DKVCLUSTER_BUILD_TESTS=OFF -DKVCLUSTER_STATIC_LIBRARIES=ON \
      -DKVCLUSTER_WHOLE_PROGRAM=ON \
 && cmake --build build --target kvstore kv_client \
 && strip build/kvstore build/kv_client

FROM debian:12-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends libstdc++6 \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --system --uid 10001 --user-group --no-create-home --shell /usr/sbin/nologin kvcluster \
 && install -d -m 0700 -o kvcluster -g kvcluster /var/lib/kvcluster
COPY --from=build /source/build/kvstore /source/build/kv_client /usr/local/bin/
COPY LICENSE licenses /usr/share/doc/kvcluster/
USER 10001:10001
WORKDIR /var/lib/kvcluster
VOLUME /var/lib/kvcluster
# 9001: clients and peers; 9101: /metrics, /healthz, /readyz, /status.
EXPOSE 9001 9101
# Alive: it answers on its HTTP port. Whether it has a leader is /readyz's business, not a reason to
# restart it.
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 \
  CMD ["/bin/bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/9101 && printf 'GET /healthz HTTP/1.0\\r\\n\\r\\n' >&3 && head -n 1 <&3 | grep -q ' 200 '"]
# SIGTERM hands the leadership over and ends.
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/kvstore", "--data-dir", "/var/lib/kvcluster", "--http-port", "9101"]
CMD ["--port", "9001"]
