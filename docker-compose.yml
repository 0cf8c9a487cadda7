# Two official nodes and one Tandem node in one cluster, with their configurations in MySQL:
#
#   docker compose up --detach
#
# The first start compiles the Tandem image; TANDEM_IMAGE names a prebuilt one instead.
# The other files of this name start other clusters of three (compat/docker/README.md); the nodes are always at ports
# 8848, 8849 and 8850 of this machine. Needs Compose 2.26 or later.

services:
  schema:
    extends: {file: compat/docker/nodes.yml, service: schema}
    volumes: ["schema:/schema"]

  mysql:
    extends: {file: compat/docker/nodes.yml, service: mysql}
    volumes: ["schema:/docker-entrypoint-initdb.d:ro", "mysql:/var/lib/mysql"]
    depends_on:
      schema: {condition: service_completed_successfully}

  node1:
    extends: {file: compat/docker/nodes.yml, service: official-mysql}
    hostname: node1
    ports: ["${PUBLISH:-127.0.0.1}:${NODE1_PORT:-8848}:8848"]
    volumes: ["node1-nacos:/home/nacos/data"]
    depends_on:
      mysql: {condition: service_healthy}

  node2:
    extends: {file: compat/docker/nodes.yml, service: official-mysql}
    hostname: node2
    ports: ["${PUBLISH:-127.0.0.1}:${NODE2_PORT:-8849}:8848"]
    volumes: ["node2-nacos:/home/nacos/data"]
    depends_on:
      mysql: {condition: service_healthy}

  node3:
    extends: {file: compat/docker/nodes.yml, service: tandem-mysql}
    hostname: node3
    ports:
      - "${PUBLISH:-127.0.0.1}:${NODE3_PORT:-8850}:8848"
      - "${PUBLISH:-127.0.0.1}:${NODE3_GRPC_PORT:-9850}:9848"
    volumes: ["node3-tandem:/home/nacos/data", "node3-tandem-conf:/home/nacos/conf"]
    depends_on:
      mysql: {condition: service_healthy}

volumes:
  schema:
  mysql:
  node1-nacos:
  node2-nacos:
  node3-tandem:
  node3-tandem-conf:
