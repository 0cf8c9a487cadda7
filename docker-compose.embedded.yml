# Two official nodes with their embedded storage, and one Tandem node; no database. In place of docker-compose.yml:
#
#   docker compose -f docker-compose.embedded.yml up --detach
#
# The first start compiles the Tandem image; TANDEM_IMAGE names a prebuilt one instead.

services:
  node1:
    extends: {file: compat/docker/nodes.yml, service: official}
    hostname: node1
    ports: ["${PUBLISH:-127.0.0.1}:${NODE1_PORT:-8848}:8848"]
    volumes: ["node1-nacos:/home/nacos/data"]
    environment: {EMBEDDED_STORAGE: embedded}

  node2:
    extends: {file: compat/docker/nodes.yml, service: official}
    hostname: node2
    ports: ["${PUBLISH:-127.0.0.1}:${NODE2_PORT:-8849}:8848"]
    volumes: ["node2-nacos:/home/nacos/data"]
    environment: {EMBEDDED_STORAGE: embedded}

  node3:
    extends: {file: compat/docker/nodes.yml, service: tandem}
    hostname: node3
    # All nodes start at once, so this one cannot ask the others.
    environment: {TANDEM_COMPAT: "1.4"}
    ports:
      - "${PUBLISH:-127.0.0.1}:${NODE3_PORT:-8850}:8848"
      - "${PUBLISH:-127.0.0.1}:${NODE3_GRPC_PORT:-9850}:9848"
    volumes: ["node3-tandem:/home/nacos/data", "node3-tandem-conf:/home/nacos/conf"]

volumes:
  node1-nacos:
  node2-nacos:
  node3-tandem:
  node3-tandem-conf:
