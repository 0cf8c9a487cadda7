# Two official nodes of Nacos 2.3.2 and one Tandem node in one cluster, with authentication and MySQL:
#
#   docker compose -f docker-compose.nacos2.yml up --detach
#
# NACOS_VERSION=3.1.0 chooses that version; each has volumes of its own. The user is nacos, and the password is
# NACOS_PASSWORD, by default tandem. compat/docker/README.md has the other variables.

x-image: &image
  image: ${NACOS_IMAGE:-nacos/nacos-server:v${NACOS_VERSION:-2.3.2}}

x-official: &official
  <<: *image
  extends: {file: compat/docker/nodes.yml, service: official-mysql}
  entrypoint: [bash, -ac, "source /secrets/variables && exec bash bin/docker-startup.sh"]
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
  # Takes the tables from the official image, and makes the signing key and the identity at the first start.
  schema:
    <<: *image
    extends: {file: compat/docker/nodes.yml, service: schema}
    volumes: ["schema:/schema", "secrets:/secrets"]
    entrypoint:
      - bash
      - -euc
      - |
        printf '%s\n' "$$(</home/nacos/conf/mysql-schema.sql)" >/schema/nacos.sql
        if [[ -s /secrets/variables ]]; then exit; fi
        random() { read -r uuid </proc/sys/kernel/random/uuid && printf %s "$${uuid//-/}"; }
        key=$$(random)$$(random)$$(random) identity=$$(random)
        printf 'nacos.core.auth.%s\n' "plugin.nacos.token.secret.key=$$key" server.identity.key=serverIdentity \
          "server.identity.value=$$identity" >/secrets/custom.properties
        printf 'NACOS_AUTH_%s\n' "TOKEN=$$key" IDENTITY_KEY=serverIdentity "IDENTITY_VALUE=$$identity" >/secrets/variables

  mysql:
    extends: {file: compat/docker/nodes.yml, service: mysql}
    volumes: ["schema:/docker-entrypoint-initdb.d:ro", "mysql:/var/lib/mysql"]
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
    extends: {file: compat/docker/nodes.yml, service: tandem-mysql}
    hostname: node3
    environment:
      NACOS_AUTH_ENABLE: "true"
      TANDEM_AUTH_PASSWORD: ${NACOS_PASSWORD:-tandem}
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
