# A mixed cluster of two Nacos 1.4.1 nodes and one Tandem node, with MariaDB and without authentication.
# Start it from the root of the checkout:
#
#   docker compose --project-directory . -f deploy/compose/mixed-nacos-1.4-mysql.yml up --detach
#
# --project-directory is required: the paths in this file and the names of the volumes depend on it.
# The first start compiles the Tandem image. Set TANDEM_IMAGE to use a prebuilt image instead.

services:
  schema:
    extends: {file: deploy/compose/shared-services.yml, service: schema}
    volumes: ["schema:/schema", "secrets:/secrets"]

  mysql:
    extends: {file: deploy/compose/shared-services.yml, service: mysql}
    volumes: ["schema:/docker-entrypoint-initdb.d:ro", "mysql:/var/lib/mysql", "secrets:/secrets:ro"]
    depends_on:
      schema: {condition: service_completed_successfully}

  node1:
    extends: {file: deploy/compose/shared-services.yml, service: official-mysql}
    hostname: node1
    ports: ["${PUBLISH:-127.0.0.1}:${NODE1_PORT:-8848}:8848"]
    volumes: ["node1-nacos:/home/nacos/data", "secrets:/secrets:ro"]
    depends_on:
      mysql: {condition: service_healthy}

  node2:
    extends: {file: deploy/compose/shared-services.yml, service: official-mysql}
    hostname: node2
    ports: ["${PUBLISH:-127.0.0.1}:${NODE2_PORT:-8849}:8848"]
    volumes: ["node2-nacos:/home/nacos/data", "secrets:/secrets:ro"]
    depends_on:
      mysql: {condition: service_healthy}

  node3:
    extends: {file: deploy/compose/shared-services.yml, service: tandem-mysql}
    hostname: node3
    # All nodes start at once, so this one cannot ask the others.
    environment: {TANDEM_COMPAT: "1.4"}
    ports:
      - "${PUBLISH:-127.0.0.1}:${NODE3_PORT:-8850}:8848"
      - "${PUBLISH:-127.0.0.1}:${NODE3_GRPC_PORT:-9850}:9848"
    volumes: ["node3-tandem:/home/nacos/data", "node3-tandem-conf:/home/nacos/conf", "secrets:/home/nacos/init.d:ro"]
    depends_on:
      mysql: {condition: service_healthy}

volumes:
  schema:
  secrets:
  mysql:
  node1-nacos:
  node2-nacos:
  node3-tandem:
  node3-tandem-conf:
