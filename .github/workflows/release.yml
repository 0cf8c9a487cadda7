# A tag such as v0.1.0 publishes a release: archives and Debian packages for amd64 and arm64, and the image.
# It uses no cache, so that nothing from another run gets into a release.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
      DEBEMAIL: ${{ github.repository_owner }}@users.noreply.github.com
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install the toolchain of rust-toolchain.toml
        run: rustup toolchain install
      - name: Compare the tag with the version
        run: |
          version=$(cargo metadata --no-deps --format-version 1 | jq -r '.packages[] | select(.name == "tandem-server") | .version')
          [[ $GITHUB_REF_NAME == "v$version" ]] || { echo "::error::Cargo.toml has version $version"; exit 1; }
      - name: Build the archive and the Debian package
        run: packaging/release "$RUNNER_TEMP/files"
      - name: Install the package and start its node
        run: |
          sudo dpkg --install "$RUNNER_TEMP"/files/*.deb
          curl --fail --retry 10 --retry-all-errors http://127.0.0.1:8848/nacos/v1/console/health/readiness
      - name: Build the image from the same program
        run: |
          compat/docker/build "tandem-server:$ARCHITECTURE"
          docker run --rm "tandem-server:$ARCHITECTURE" --version
          docker save --output "$RUNNER_TEMP/$ARCHITECTURE.tar" "tandem-server:$ARCHITECTURE"
      - uses: actions/upload-artifact@v4
        with:
          name: files-${{ matrix.architecture }}
          path: ${{ runner.temp }}/files
          if-no-files-found: error
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.architecture }}
          path: ${{ runner.temp }}/${{ matrix.architecture }}.tar
          if-no-files-found: error

  # Nothing is published until both architectures are built. This job has the write permissions, and compiles nothing.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v5
      - name: Push the image
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          image=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/tandem-server
          version=${GITHUB_REF_NAME#v}
          for architecture in amd64 arm64; do
            docker load --input "image-$architecture/$architecture.tar"
            docker tag "tandem-server:$architecture" "$image:$version-$architecture"
            docker push "$image:$version-$architecture"
          done
          tags=(--tag "$image:$version")
          if [[ $version != *-* ]]; then tags+=(--tag "$image:latest"); fi
          docker buildx imagetools create "${tags[@]}" "$image:$version-amd64" "$image:$version-arm64"
      - name: Create the release
        run: |
          options=(--verify-tag --notes "See [CHANGELOG.md]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md).")
          if [[ $GITHUB_REF_NAME == *-* ]]; then options+=(--prerelease); fi
          gh release create "$GITHUB_REF_NAME" "${options[@]}" files-*/*
