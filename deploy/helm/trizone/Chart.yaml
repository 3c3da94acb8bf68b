apiVersion: v2
name: trizone
description: A self-hosted DynamoDB cluster in three zones
version: 0.8.0
appVersion: "0.8.0"
kubeVersion: ">=1.30.0-0"
