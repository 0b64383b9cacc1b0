{{- /* Takes the root, a name and an event. */ -}}
{{- define "archipelago.hook" -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "archipelago.metadata" (slice . 0 2) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ last . }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
{{- end -}}

# A node that cannot start stops the I/O of its host. So the new image and values must work before any node is replaced.
{{ include "archipelago.hook" (list . "check-upgrade" "pre-upgrade") }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  template:
    metadata:
      annotations: {{- include "archipelago.nodeAnnotations" . | nindent 8 }}
    spec:
      {{- include "archipelago.pod" . | nindent 6 }}
      {{- include "archipelago.nodeGroups" . | nindent 6 }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      automountServiceAccountToken: false
      restartPolicy: Never
      affinity: {{- include "archipelago.nodeAffinity" (list . "voter") | nindent 8 }}
      tolerations: {{ toJson .Values.controller.tolerations }}
      initContainers:
        - {{ include "archipelago.prepare" . | indent 10 | trim }}
      containers:
        - {{ include "archipelago.nodeContainer" (list . "voter" "check") | indent 10 | trim }}
          resources: { requests: {{ toJson .Values.resources.members }} }
          volumeMounts: {{- include "archipelago.nodeMounts" (list . "voter") | nindent 12 }}
      volumes: {{- include "archipelago.nodeVolumes" (list . "voter") | nindent 8 }}
---
{{ include "archipelago.hook" (list . "check-uninstall" "pre-delete") }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  template:
    spec:
      {{- include "archipelago.pod" . | nindent 6 }}
      serviceAccountName: archipelago-controller
      restartPolicy: Never
      tolerations: {{ toJson .Values.controller.tolerations }}
      containers:
        - name: check
          {{- include "archipelago.image" . | nindent 10 }}
          args: [kubernetes, check-detached]
          resources: { requests: {{ toJson .Values.resources.members }} }
          securityContext: {{- include "archipelago.confined" .Values.user | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
