# Adds Prometheus and Grafana with a dashboard to any of the clusters, and enables the metrics of the nodes:
#
#   docker compose -f docker-compose.yml -f deploy/compose/add-monitoring.yml up --detach
#
# Grafana is then at http://127.0.0.1:3000, and needs no password.

services:
  node1: &open
    environment: {MANAGEMENT_ENDPOINTS_WEB_EXPOSURE_INCLUDE: prometheus}
  node2: *open
  node3: *open

  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v2.53.5}
    ports: ["${PUBLISH:-127.0.0.1}:${PROMETHEUS_PORT:-9090}:9090"]
    volumes:
      - ./compat/docker/metrics/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./deploy/prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus

  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:11.2.2}
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/tandem.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
    ports: ["${PUBLISH:-127.0.0.1}:${GRAFANA_PORT:-3000}:3000"]
    volumes:
      - ./compat/docker/metrics/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./compat/docker/metrics/grafana/dashboards:/var/lib/grafana/dashboards:ro
    depends_on: [prometheus]

volumes:
  prometheus:
