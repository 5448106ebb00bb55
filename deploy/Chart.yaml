# This whole folder is the chart, so that it can read prometheus/balsa.rules.yaml.
apiVersion: v2
name: balsa
description: A replicated, durable, totally ordered log
version: 0.1.0
