# A cluster of three Nacos 1.4.1 nodes with MariaDB, for comparisons. It has no Tandem node.
# Start it from the root of the checkout:
#
#   docker compose --project-directory . -f deploy/compose/nacos-1.4-only.yml up --detach
#
# --project-directory is required: the paths in this file and the names of the volumes depend on it.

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
    extends: {file: deploy/compose/shared-services.yml, service: official-mysql}
    hostname: node3
    ports: ["${PUBLISH:-127.0.0.1}:${NODE3_PORT:-8850}:8848"]
    volumes: ["node3-nacos:/home/nacos/data", "secrets:/secrets:ro"]
    depends_on:
      mysql: {condition: service_healthy}

volumes:
  schema:
  secrets:
  mysql:
  node1-nacos:
  node2-nacos:
  node3-nacos:
