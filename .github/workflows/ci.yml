# The checks and builds run ./dev commands, so failures can be reproduced locally. A tag such as
# v1.2.3 also publishes the images, the chart and a release. See "Publishing" in CONTRIBUTING.md.
name: CI

on:
  push:
    branches: [main]
    # The tags of ./dev gate, such as v0.11-election, are not releases.
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  dev:
    name: ./dev ${{ matrix.command }} (${{ matrix.runner }})
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    container:
      image: debian:12
      # The tests create network namespaces.
      options: --init --privileged
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04]
        command: [test --all, test --asan, test --tsan, lint, docs]
        include:
          - {runner: ubuntu-24.04-arm, command: test --all}
    env:
      CCACHE_DIR: /var/cache/ccache
      CCACHE_MAXSIZE: 1G
      LANG: C.UTF-8
    steps:
      - name: Install git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/cache@v5
        with:
          path: ${{ env.CCACHE_DIR }}
          key: ccache-${{ runner.arch }}-${{ matrix.command }}-${{ github.sha }}
          restore-keys: ccache-${{ runner.arch }}-${{ matrix.command }}-
      - run: ./dev ${{ matrix.command }}

  version:
    name: Check the version and build the portable files
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      image: ${{ steps.pack.outputs.image }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Compare the tag with the sources
        if: github.ref_type == 'tag'
        run: |
          version=${GITHUB_REF_NAME#v}
          require() {
            "$@" || { echo "::error::Tag $GITHUB_REF_NAME does not match the sources: $*"; exit 1; }
          }
          require test "$GITHUB_REF_NAME" = "v$version"
          require grep -qxF "version = \"$version\"" pyproject.toml
          require grep -qxF "version = \"$version+client\"" python/pyproject.toml
          require grep -qF "## $version - " CHANGELOG.md
          require test -d "tests/data/golden/$version"
      - name: Check IMAGE_REGISTRY, and pack the chart and the Compose files
        id: pack
        if: github.ref_type == 'tag'
        env:
          REGISTRY: ${{ vars.IMAGE_REGISTRY }}
        run: |
          image=$(python3 tools/release/published_files.py dist --version "${GITHUB_REF_NAME#v}" \
            --registry "$REGISTRY" --repository "$GITHUB_REPOSITORY" \
            --source-url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME")
          helm lint --strict dist/kvcluster-*-chart.tgz
          echo "image=$image" >>"$GITHUB_OUTPUT"
      - name: Build the client wheel
        run: |
          python3 -m venv .venv
          .venv/bin/pip wheel --no-deps --wheel-dir dist ./python
      - uses: actions/upload-artifact@v6
        if: github.ref_type == 'tag'
        with:
          name: dist-portable
          path: dist/kvcluster*
          if-no-files-found: error

  release:
    name: ./dev release (${{ matrix.runner }})
    needs: [dev, version]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    # Release binaries must be built on the same distribution as the image's base.
    container:
      image: debian:12
      # The release runs a Docker daemon. In a private cgroup namespace, the daemon could not enable
      # controllers for its containers, because the root cgroup would hold processes.
      options: --init --privileged --cgroupns=host
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    env:
      LANG: C.UTF-8
    steps:
      - name: Install git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: ./dev release
      # Each of these files has the architecture in its name. SHA256SUMS does not, and is left out.
      - uses: actions/upload-artifact@v6
        if: github.ref_type == 'tag'
        with:
          name: dist-${{ runner.arch }}
          path: dist/kvcluster*
          if-no-files-found: error

  # Only the following jobs have write permissions. They run no code from the repository.
  publish-images:
    name: Publish the images and the chart
    if: github.event_name == 'push' && github.ref_type == 'tag'
    needs: [version, release]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      packages: write
    env:
      IMAGE: ${{ needs.version.outputs.image }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
          merge-multiple: true
      - name: Log in
        env:
          TOKEN: ${{ github.token }}
        run: |
          podman login --username "$GITHUB_ACTOR" --password-stdin "${IMAGE%%/*}" <<<"$TOKEN"
          helm registry login --username "$GITHUB_ACTOR" --password-stdin "${IMAGE%%/*}" <<<"$TOKEN"
      - name: Push both tags for both architectures
        run: |
          version=${GITHUB_REF_NAME#v}
          for kind in image remote; do
            tag=$version
            [[ $kind == image ]] || tag+=-$kind
            podman manifest create "$kind"
            for machine in x86_64 aarch64; do
              podman manifest add "$kind" "docker-archive:$PWD/kvcluster-$version-$kind-$machine.tar"
            done
            # Docker's format keeps the health check, which the OCI format lacks.
            podman manifest push --all --format v2s2 "$kind" "docker://$IMAGE:$tag"
          done
      # Helm appends the chart's name and version. Directly under the owner, the chart would
      # overwrite the image.
      - name: Push the chart
        run: helm push kvcluster-*-chart.tgz "oci://$IMAGE/charts"

  # The wheels are release assets, because the name kvcluster on PyPI is not ours.
  publish-release:
    name: Publish the release files
    needs: publish-images
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
          merge-multiple: true
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum kvcluster* >SHA256SUMS
          source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "kvcluster ${GITHUB_REF_NAME#v}" \
            --notes "[Changelog]($source/CHANGELOG.md), [installation]($source/docs/installation.md)" \
            kvcluster* SHA256SUMS
