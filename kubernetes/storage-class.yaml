apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: archipelago
provisioner: csi.archipelago
parameters:
  csi.storage.k8s.io/fstype: ext4 # or xfs
mountOptions: [discard] # returns the space of deleted files to the store
allowVolumeExpansion: true
reclaimPolicy: Delete
volumeBindingMode: Immediate
