apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.archipelago
  labels: {{- include "archipelago.labels" . | nindent 4 }}
spec:
  attachRequired: true
  podInfoOnMount: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
{{- with .Values.storageClass }}
{{- if .enabled }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote .name }}
  labels: {{- include "archipelago.labels" $ | nindent 4 }}
  annotations:
    storageclass.kubernetes.io/is-default-class: {{ quote .default }}
provisioner: csi.archipelago
parameters: {{ toJson .parameters }}
mountOptions: {{ toJson .mountOptions }}
allowVolumeExpansion: true
reclaimPolicy: {{ .reclaimPolicy }}
volumeBindingMode: Immediate
{{- end }}
{{- end }}
{{- if include "archipelago.hasSnapshots" . }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ quote .Values.snapshots.className }}
  labels: {{- include "archipelago.labels" . | nindent 4 }}
driver: csi.archipelago
deletionPolicy: {{ .Values.snapshots.deletionPolicy }}
{{- end }}
