#!/bin/sh
# Prints the manifest that the chart gives with its default values.
# usage: scripts/kubernetes-manifest.sh > deploy/kubernetes/balsa.yaml
set -eu
manifest=$(helm template balsa "$(dirname "$0")/../deploy")

echo "# Three nodes and an admin pod, for any namespace. docs/guide/kubernetes.md has the steps."
echo "# scripts/kubernetes-manifest.sh generates this file from the Helm chart."
# The versions of Helm differ in their empty lines.
printf '%s\n' "$manifest" | sed '/^$/d; /^# Source: /d'
