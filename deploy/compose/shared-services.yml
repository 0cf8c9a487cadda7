# The definitions that the Compose files extend. This file starts nothing by itself.

services:
  # Compose has no conditions. `${VARIABLE:+-suffix}` therefore selects another of these services when the variable is set.
  official-image:
    image: nacos/nacos-server:1.4.1
    # This image and the default one of docker-compose.yml exist for amd64 only, so other machines must emulate them.
    platform: linux/amd64
  # An image or a version that the user has chosen runs on the native platform.
  official-image-versioned:
    image: nacos/nacos-server:1.4.1
  official-image-named: &named
    image: ${NACOS_IMAGE:-}
  official-image-named-versioned: *named

  tandem-image:
    image: tandem-server
    # No registry has this name.
    pull_policy: never
    build:
      context: ../..
      dockerfile: compat/docker/Dockerfile
      args: [RUST_IMAGE, TANDEM_CARGO_PROFILE, TANDEM_COMMIT]
  tandem-image-named:
    image: ${TANDEM_IMAGE:-}

  official:
    extends: {service: "official-image${NACOS_IMAGE:+-named}${NACOS_VERSION:+-versioned}"}
    # Some engines allow a billion open files by default. Java 8 and MySQL 5.7 allocate memory for each of them.
    ulimits: &ulimits
      nofile: {soft: "${OPEN_FILES:-16384}", hard: "${OPEN_FILES:-16384}"}
    environment: &node
      MODE: cluster
      PREFER_HOST_MODE: hostname
      NACOS_SERVERS: "node1:8848 node2:8848 node3:8848"
      JVM_XMS: ${JVM_HEAP:-512m}
      JVM_XMX: ${JVM_HEAP:-512m}
      JVM_XMN: ${JVM_YOUNG:-256m}
    # By the shell alone: it is what every such image has.
    healthcheck:
      test:
        - CMD
        - bash
        - -c
        - >-
          exec 3<>/dev/tcp/127.0.0.1/8848 &&
          printf 'GET /nacos/v1/console/health/readiness HTTP/1.0\r\n\r\n' >&3 &&
          read -r _ status _ <&3 && [[ $$status == 200 ]]
      interval: 5s
      timeout: 5s
      retries: 6
      # A busy machine takes minutes.
      start_period: 180s

  official-mysql:
    extends: {service: official}
    entrypoint: [bash, -ac, "source /secrets/variables && exec bash bin/docker-startup.sh"]
    environment: &mysql
      SPRING_DATASOURCE_PLATFORM: mysql
      MYSQL_SERVICE_HOST: mysql
      MYSQL_SERVICE_DB_NAME: nacos
      MYSQL_SERVICE_USER: nacos
      MYSQL_SERVICE_DB_PARAM: characterEncoding=utf8&connectTimeout=1000&socketTimeout=3000&autoReconnect=true&useSSL=false&allowPublicKeyRetrieval=true

  # Its image brings its own health check.
  tandem:
    extends: {service: "tandem-image${TANDEM_IMAGE:+-named}"}
    environment: &tandem
      <<: *node
      # As the official image has it. The ports are published to this machine alone, unless PUBLISH says otherwise.
      NACOS_AUTH_ENABLE: "false"
      # Operator calls from this machine arrive from the bridge's gateway: docs/expose-a-node.md.
      TANDEM_PEER_TRUSTED: ${TRUSTED:-}

  # An additional Tandem node. The service `tandem` builds or pulls its image. Parallel builds of one tag can fail.
  tandem-peer:
    image: ${TANDEM_IMAGE:-tandem-server}
    pull_policy: never
    environment: *tandem

  tandem-mysql:
    extends: {service: tandem}
    environment: *mysql

  mysql:
    # It exists for amd64 and arm64, and the JDBC driver of Nacos 1.4.1 supports its authentication method.
    image: ${MYSQL_IMAGE:-mariadb:10.11}
    ulimits: *ulimits
    environment:
      MYSQL_DATABASE: nacos
      MYSQL_USER: nacos
      MYSQL_PASSWORD_FILE: /secrets/database-password
      MYSQL_ROOT_PASSWORD_FILE: /secrets/database-password
    # Over TCP, which is shut while the schema is being read in.
    healthcheck:
      test:
        - CMD-SHELL
        - $$(command -v mariadb-admin || echo mysqladmin) ping -h 127.0.0.1 -u nacos -p"$$(cat /secrets/database-password)" --silent
      interval: 3s
      timeout: 5s
      retries: 40

  # Takes the tables out of the official image, and makes all secrets at the first start.
  schema:
    extends: {service: "official-image${NACOS_IMAGE:+-named}${NACOS_VERSION:+-versioned}"}
    ulimits: *ulimits
    user: root
    working_dir: /tmp
    environment:
      DATABASE_PASSWORD: ${MYSQL_PASSWORD:-}
      PASSWORD: ${NACOS_PASSWORD:-}
    entrypoint:
      - bash
      - -euc
      - |
        random() { read -r uuid </proc/sys/kernel/random/uuid && printf %s "$${uuid//-/}"; }
        # keep NAME GIVEN FORMER: a volume of a release before 0.3.0 has the former default.
        keep() {
          if [[ -s /secrets/$$1 ]]; then return; fi
          if [[ -s /schema/nacos.sql ]]; then usual=$$3; else usual=$$(random); fi
          printf '%s\n' "$${2:-$$usual}" >"/secrets/$$1"
        }
        keep database-password "$$DATABASE_PASSWORD" nacos
        keep password "$$PASSWORD" tandem
        if [[ -s /secrets/variables ]]; then source /secrets/variables; fi
        key=$${NACOS_AUTH_TOKEN:-$$(random)$$(random)$$(random)} identity=$${NACOS_AUTH_IDENTITY_VALUE:-$$(random)}
        database=$$(</secrets/database-password) password=$$(</secrets/password)
        printf '%s=%q\n' NACOS_AUTH_TOKEN "$$key" NACOS_AUTH_IDENTITY_KEY serverIdentity NACOS_AUTH_IDENTITY_VALUE "$$identity" \
          MYSQL_SERVICE_PASSWORD "$$database" >/secrets/variables
        printf '%s=%s\n' nacos.core.auth.default.token.secret.key "$$key" nacos.core.auth.server.identity.key serverIdentity \
          nacos.core.auth.server.identity.value "$$identity" db.password "$${database//\\/\\\\}" \
          tandem.auth.password "$${password//\\/\\\\}" >/secrets/custom.properties

        tables=/home/nacos/conf/mysql-schema.sql
        # The image of 1.4 has them only in its jars.
        if [[ ! -f $$tables ]]; then
          export PATH="$$PATH:$$JAVA_HOME/bin"
          fat=/home/nacos/target/nacos-server.jar tables=META-INF/nacos-db.sql
          if [[ -f $$fat ]]; then jar xf "$$fat" BOOT-INF/lib; fi
          shopt -s nullglob
          config=(/home/nacos/lib/nacos-config-*.jar BOOT-INF/lib/nacos-config-*.jar)
          jar xf "$${config[0]}" "$$tables"
        fi
        printf '%s\n' "$$(<"$$tables")" >/schema/nacos.sql
