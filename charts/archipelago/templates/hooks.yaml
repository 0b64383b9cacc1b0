# A node that cannot start stops the I/O of its host. So the new image and values must work before any node is replaced.
# A rollback runs the hooks of the revision to which it returns.
apiVersion: batch/v1
kind: Job
metadata: {{- include "archipelago.hookMetadata" (list . "check-upgrade" "pre-upgrade,pre-rollback" 0) | nindent 2 }}
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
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
      tolerations: {{ include "archipelago.jobTolerations" . }}
      initContainers:
        - {{ include "archipelago.prepare" . | indent 10 | trim }}
      containers:
        - {{ include "archipelago.nodeContainer" (list . "voter" "check") | indent 10 | trim }}
          resources: { requests: {{ toJson .Values.resources.members }} }
          volumeMounts: {{- include "archipelago.nodeMounts" (list . "voter") | nindent 12 }}
      volumes: {{- include "archipelago.nodeVolumes" (list . "voter") | nindent 8 }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "archipelago.hookMetadata" (list . "check-uninstall" "pre-delete" 0) | nindent 2 }}
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  activeDeadlineSeconds: 240
  template:
    spec:
      {{- include "archipelago.pod" . | nindent 6 }}
      serviceAccountName: archipelago-controller
      restartPolicy: Never
      tolerations: {{ include "archipelago.jobTolerations" . }}
      containers:
        - name: check
          {{- include "archipelago.image" . | nindent 10 }}
          args: [kubernetes, check-detached]
          resources: { requests: {{ toJson .Values.resources.members }} }
          securityContext: {{- include "archipelago.confined" .Values.user | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
