# The image of tandem-server: one static binary, nothing else. Built from the root of the checkout:
#
#   docker build -f compat/docker/Dockerfile -t tandem-server .                       compiles inside
#   docker build -f compat/docker/Dockerfile -t tandem-server --target prebuilt .     takes compat/docker/out/tandem-server
#
# The second needs no base image at all; compat/docker/build makes its binary with the compiler of this machine.

# The version is that of rust-toolchain.toml.
ARG RUST_IMAGE=rust:1.95.0-slim-bookworm

# What both ways share. It stands first, and the compiler last, so that a builder which builds every stage in turn does
# not ask for the compiler's image when only `prebuilt` is wanted.
FROM scratch AS base
ARG VERSION=unknown
LABEL org.tandem.server=$VERSION
COPY --chown=65532:65532 compat/docker/root/ /
# The official image's place and default mode.
ENV BASE_DIR=/home/nacos MODE=cluster
WORKDIR /home/nacos
USER 65532:65532
EXPOSE 8848 9848 9849 7848 8080
VOLUME ["/home/nacos/conf", "/home/nacos/data"]
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 CMD ["/usr/bin/tandem-server", "--health"]
ENTRYPOINT ["/usr/bin/tandem-server"]

FROM base AS prebuilt
# The folder: it is there in a fresh checkout as well, where a builder that builds every stage meets it without a program.
COPY compat/docker/out/ /usr/bin/

FROM $RUST_IMAGE AS compiler
WORKDIR /src
COPY . .
# The commit for --version, where the checkout has no .git folder: in a linked worktree or a source archive.
ARG TANDEM_COMMIT
ARG TANDEM_CARGO_PROFILE
# Removing the target folder keeps it out of the build cache.
RUN bash packaging/build-static /out tandem-server && rm -rf target

FROM base
COPY --from=compiler /out/tandem-server /usr/bin/tandem-server
