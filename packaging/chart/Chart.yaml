apiVersion: v2
name: ottla
description: A Kafka cluster with TLS, logins, ACLs and fsyncs, as ottla init makes it on hosts
version: 0.15.0
appVersion: 0.15.0
kubeVersion: ">=1.28.0-0"
