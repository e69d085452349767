apiVersion: v2
name: opentelemetry-collector
description: Runs a plain collector. It takes the values of upstream's chart that adoption uses.
version: 0.0.0
