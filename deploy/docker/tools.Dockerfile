# The command line in Python: backups, archives, restoring, members. From the root of the repository:
#   docker build -f deploy/docker/tools.Dockerfile -t kvcluster-tools:0.1.0 .
FROM debian:12-slim AS build
RUN apt-get update \
 && apt-get install -y --no-install-recommends \
      g++ cmake ninja-build libabsl-dev libasio-dev libb2-dev libcli11-dev libfmt-dev \
      libgoogle-perftools-dev liblmdb-dev liblua5.1-0-dev libspdlog-dev libssl-dev nlohmann-json3-dev \
      python3-dev python3-venv \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY CMakeLists.txt CMakePresets.json pyproject.toml README.md LICENSE ./
COPY cmake cmake
COPY licenses licenses
COPY cpp cpp
COPY bindings bindings
COPY python python
RUN python3 -m venv /opt/kvcluster && /opt/kvcluster/bin/pip install --no-cache-dir .

FROM debian:12-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends libstdc++6 python3 \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --system --uid 10001 --user-group --no-create-home --shell /usr/sbin/nologin kvcluster
COPY --from=build /opt/kvcluster /opt/kvcluster
ENV PATH=/opt/kvcluster/bin:$PATH
USER 10001:10001
WORKDIR /tmp
ENTRYPOINT ["kvcluster"]
