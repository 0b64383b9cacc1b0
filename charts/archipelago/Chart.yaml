apiVersion: v2
name: archipelago
description: Volumes, snapshots and clones for Kubernetes, on Ceph or a shared directory
type: application
version: 0.8.0
appVersion: 0.8.0
# From 1.30 on, a service account token names the Node of its pod.
kubeVersion: ">=1.30.0-0"
keywords: [storage, csi, ceph, nfs, snapshots]
