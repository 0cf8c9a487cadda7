# Reads the figures of the three nodes of any docker-compose file at the root of the checkout.
global:
  scrape_interval: 5s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: nacos
    metrics_path: /nacos/actuator/prometheus
    static_configs:
      - targets: ["node1:8848", "node2:8848", "node3:8848"]
