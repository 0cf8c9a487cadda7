# Three official nodes on MySQL, to compare with. In place of docker-compose.yml:
#
#   docker compose -f docker-compose.nacos.yml up --detach

services:
  schema:
    extends: {file: compat/docker/nodes.yml, service: schema}
    volumes: ["schema:/schema", "secrets:/secrets"]

  mysql:
    extends: {file: compat/docker/nodes.yml, service: mysql}
    volumes: ["schema:/docker-entrypoint-initdb.d:ro", "mysql:/var/lib/mysql", "secrets:/secrets:ro"]
    depends_on:
      schema: {condition: service_completed_successfully}

  node1:
    extends: {file: compat/docker/nodes.yml, service: official-mysql}
    hostname: node1
    ports: ["${PUBLISH:-127.0.0.1}:${NODE1_PORT:-8848}:8848"]
    volumes: ["node1-nacos:/home/nacos/data", "secrets:/secrets:ro"]
    depends_on:
      mysql: {condition: service_healthy}

  node2:
    extends: {file: compat/docker/nodes.yml, service: official-mysql}
    hostname: node2
    ports: ["${PUBLISH:-127.0.0.1}:${NODE2_PORT:-8849}:8848"]
    volumes: ["node2-nacos:/home/nacos/data", "secrets:/secrets:ro"]
    depends_on:
      mysql: {condition: service_healthy}

  node3:
    extends: {file: compat/docker/nodes.yml, service: official-mysql}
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
