apiVersion: v2
name: aviary
description: A ZooKeeper-compatible coordination store
version: 0.7.0
appVersion: "0.7"
kubeVersion: ">=1.31.0-0"
