# A cluster of three Tandem nodes, with embedded storage and without authentication.
# Start it from the root of the checkout:
#
#   docker compose --project-directory . -f deploy/compose/tandem-only.yml up --detach
#
# --project-directory is required: the paths in this file and the names of the volumes depend on it.
# The first start compiles the Tandem image. Set TANDEM_IMAGE to use a prebuilt image instead.

x-compat: &compat
  TANDEM_COMPAT: ${COMPAT:-2.3}

services:
  node1:
    extends: {file: deploy/compose/shared-services.yml, service: tandem-peer}
    hostname: node1
    environment: *compat
    ports:
      - "${PUBLISH:-127.0.0.1}:${NODE1_PORT:-8848}:8848"
      - "${PUBLISH:-127.0.0.1}:${NODE1_GRPC_PORT:-9848}:9848"
      # With COMPAT=3.1. Without CONSOLE_PORT, Docker chooses a free port.
      - "${PUBLISH:-127.0.0.1}:${CONSOLE_PORT:-}:8080"
    volumes: ["node1-tandem:/home/nacos/data", "node1-tandem-conf:/home/nacos/conf"]

  node2:
    extends: {file: deploy/compose/shared-services.yml, service: tandem-peer}
    hostname: node2
    environment: *compat
    ports:
      - "${PUBLISH:-127.0.0.1}:${NODE2_PORT:-8849}:8848"
      - "${PUBLISH:-127.0.0.1}:${NODE2_GRPC_PORT:-9849}:9848"
    volumes: ["node2-tandem:/home/nacos/data", "node2-tandem-conf:/home/nacos/conf"]

  node3:
    extends: {file: deploy/compose/shared-services.yml, service: tandem}
    hostname: node3
    environment: *compat
    ports:
      - "${PUBLISH:-127.0.0.1}:${NODE3_PORT:-8850}:8848"
      - "${PUBLISH:-127.0.0.1}:${NODE3_GRPC_PORT:-9850}:9848"
    volumes: ["node3-tandem:/home/nacos/data", "node3-tandem-conf:/home/nacos/conf"]

volumes:
  node1-tandem:
  node1-tandem-conf:
  node2-tandem:
  node2-tandem-conf:
  node3-tandem:
  node3-tandem-conf:
