# Rendered from the chart by deploy/helm/generate, with values.yaml of this folder.
# README.md explains how to use it.
