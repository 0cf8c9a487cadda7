# The image of tandem-server for Kubernetes manifests that are written for the official one: with the shell that runs the
# peer-finder plugin, and `curl` for probes and stop hooks.
#
#   docker build -t tandem-server:kubernetes compat/docker/kubernetes
#
# It takes the program out of the image `tandem-server`, which is built before.
ARG TANDEM_IMAGE=tandem-server
FROM $TANDEM_IMAGE AS server

FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install --yes --no-install-recommends bash ca-certificates curl procps \
 && rm -rf /var/lib/apt/lists/*
COPY --from=server /usr/bin/tandem-server /usr/bin/tandem-server
COPY --from=server /home/nacos/ /home/nacos/
COPY start /home/nacos/bin/docker-startup.sh
# The plugin writes to /etc/hosts, so this image runs as root, as the official one does.
ENV BASE_DIR=/home/nacos MODE=cluster CLUSTER_CONF=/home/nacos/conf/cluster.conf
WORKDIR /home/nacos
EXPOSE 8848 9848 9849 7848 8080
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 CMD ["/usr/bin/tandem-server", "--health"]
ENTRYPOINT ["/home/nacos/bin/docker-startup.sh"]
