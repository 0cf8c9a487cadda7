apiVersion: v2
name: tandem
description: A cluster of Tandem, a light server for the clients of Nacos 1.x, 2.x and 3.x
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.25.0-0"
keywords: [nacos, service-discovery, configuration]
