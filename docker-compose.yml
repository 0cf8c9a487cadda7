# A mixed cluster of two Nacos 2.3.2 nodes and one Tandem node, with authentication and MariaDB:
#
#   docker compose up --detach
#   docker compose exec node1 cat /secrets/password    # prints the password of the user nacos
#
# The nodes listen on ports 8848, 8849 and 8850 of this machine. The first start compiles the Tandem image; set TANDEM_IMAGE to use
# a prebuilt image instead. Set NACOS_VERSION=3.1.0 for that version, which gets its own volumes.
#
# deploy/compose has other clusters, and compat/docker/README.md lists all variables. This file needs Compose 2.26 or later.

x-image: &image
  image: ${NACOS_IMAGE:-nacos/nacos-server:v${NACOS_VERSION:-2.3.2}}

x-official: &official
  <<: *image
  extends: {file: deploy/compose/shared-services.yml, service: official-mysql}
  environment:
    NACOS_AUTH_ENABLE: "true"
  # Nacos 2.x has the first route, and 3.x the second.
  healthcheck:
    test:
      - CMD
      - bash
      - -c
      - >-
        for route in v1/console/health v3/admin/core/state; do
        exec 3<>/dev/tcp/127.0.0.1/8848 && printf 'GET /nacos/%s/readiness HTTP/1.0\r\n\r\n' "$$route" >&3 &&
        read -r _ status _ <&3 && [[ $$status == 200 ]] && exit; done; exit 1
  depends_on:
    mysql: {condition: service_healthy}

services:
  schema:
    <<: *image
    extends: {file: deploy/compose/shared-services.yml, service: schema}
    volumes: ["schema:/schema", "secrets:/secrets"]

  mysql:
    extends: {file: deploy/compose/shared-services.yml, service: mysql}
    volumes: ["schema:/docker-entrypoint-initdb.d:ro", "mysql:/var/lib/mysql", "secrets:/secrets:ro"]
    depends_on:
      schema: {condition: service_completed_successfully}

  node1:
    <<: *official
    hostname: node1
    ports:
      - "${PUBLISH:-127.0.0.1}:${NODE1_PORT:-8848}:8848"
      - "${PUBLISH:-127.0.0.1}:${NODE1_GRPC_PORT:-9848}:9848"
    volumes: ["node1:/home/nacos/data", "secrets:/secrets:ro"]

  node2:
    <<: *official
    hostname: node2
    ports:
      - "${PUBLISH:-127.0.0.1}:${NODE2_PORT:-8849}:8848"
      - "${PUBLISH:-127.0.0.1}:${NODE2_GRPC_PORT:-9849}:9848"
    volumes: ["node2:/home/nacos/data", "secrets:/secrets:ro"]

  node3:
    extends: {file: deploy/compose/shared-services.yml, service: tandem-mysql}
    hostname: node3
    environment:
      NACOS_AUTH_ENABLE: "true"
      # All nodes start at once, so this one cannot ask the others.
      TANDEM_CLUSTER_NACOS: ${NACOS_VERSION:-2.3.2}
    ports:
      - "${PUBLISH:-127.0.0.1}:${NODE3_PORT:-8850}:8848"
      - "${PUBLISH:-127.0.0.1}:${NODE3_GRPC_PORT:-9850}:9848"
      # With NACOS_VERSION=3.1.0. Without CONSOLE_PORT, Docker chooses a free port.
      - "${PUBLISH:-127.0.0.1}:${CONSOLE_PORT:-}:8080"
    volumes: ["node3:/home/nacos/data", "node3-conf:/home/nacos/conf", "secrets:/home/nacos/init.d:ro"]
    depends_on:
      mysql: {condition: service_healthy}

volumes:
  schema: {name: "${COMPOSE_PROJECT_NAME}_${NACOS_VERSION:-2.3.2}-schema"}
  secrets: {name: "${COMPOSE_PROJECT_NAME}_${NACOS_VERSION:-2.3.2}-secrets"}
  mysql: {name: "${COMPOSE_PROJECT_NAME}_${NACOS_VERSION:-2.3.2}-mysql"}
  node1: {name: "${COMPOSE_PROJECT_NAME}_${NACOS_VERSION:-2.3.2}-node1"}
  node2: {name: "${COMPOSE_PROJECT_NAME}_${NACOS_VERSION:-2.3.2}-node2"}
  node3: {name: "${COMPOSE_PROJECT_NAME}_${NACOS_VERSION:-2.3.2}-node3"}
  node3-conf: {name: "${COMPOSE_PROJECT_NAME}_${NACOS_VERSION:-2.3.2}-node3-conf"}
