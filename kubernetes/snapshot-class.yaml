# Requires the Kubernetes snapshot controller and its CRDs, which many distributions include.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: archipelago
driver: csi.archipelago
deletionPolicy: Delete
