{{- /*
Puts the new images on every host before an upgrade or a rollback. A rolling update stops a node before it pulls, and
the host's I/O would wait for the registry. The DaemonSet pulls while the job of hooks.yaml runs.
*/ -}}
{{- $events := "pre-upgrade,pre-rollback" -}}
{{- $metadata := include "archipelago.hookMetadata" (list . "pull" $events -1) -}}
{{- $clusterMetadata := omit (fromYaml $metadata) "namespace" -}}
{{- $product := include "archipelago.image" . | fromYaml -}}
{{- $images := dict "product" $product "registrar" (dict "image" .Values.sidecars.registrar) -}}
{{- with .Values.devices.imageTag -}}
  {{- $_ := set $images "devices" (merge (dict "image" (printf "%s:%s" $.Values.image.repository .)) $product) -}}
{{- end -}}
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- $metadata | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "archipelago.selector" "pull" | nindent 6 }}
  template:
    metadata:
      labels: {{- include "archipelago.selector" "pull" | nindent 8 }}
    spec:
      {{- include "archipelago.pod" . | nindent 6 }}
      hostNetwork: true
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      affinity: {{- include "archipelago.nodeAffinity" (list . "voter" "worker") | nindent 8 }}
      tolerations: [{ operator: Exists }]
      # They request nothing, so that they fit on a full host. Running an image also tests its architecture.
      initContainers:
        {{- range $name, $image := $images }}
        - name: {{ $name }}
          {{- toYaml $image | nindent 10 }}
          args: [--version]
          resources: { requests: { cpu: "0", memory: "0" } }
          securityContext: {{- include "archipelago.confined" $.Values.user | nindent 12 }}
        {{- end }}
      containers:
        - name: wait
          {{- include "archipelago.nodeImage" . | nindent 10 }}
          command: [sleep, infinity]
          resources: { requests: { cpu: "0", memory: "0" } }
          securityContext: {{- include "archipelago.confined" .Values.user | nindent 12 }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "archipelago.hookMetadata" (list . "check-images" $events 1) | nindent 2 }}
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  # The command gives up earlier, and names the hosts.
  activeDeadlineSeconds: 840
  template:
    spec:
      {{- include "archipelago.pod" . | nindent 6 }}
      hostNetwork: true
      serviceAccountName: archipelago-pull
      restartPolicy: Never
      affinity: {{- include "archipelago.nodeAffinity" (list . "voter") | nindent 8 }}
      tolerations: {{ include "archipelago.jobTolerations" . }}
      containers:
        - name: check
          {{- include "archipelago.image" . | nindent 10 }}
          args: [kubernetes, check-images, --namespace={{ .Release.Namespace }}, --daemon-set=archipelago-pull]
          resources: { requests: {{ toJson .Values.resources.members }} }
          securityContext: {{- include "archipelago.confined" .Values.user | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
---
# The job has its own account, because the release's accounts are still those of another revision.
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- toYaml $clusterMetadata | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [nodes], verbs: [list] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [pods], verbs: [list] }
  - { apiGroups: [apps], resources: [daemonsets], resourceNames: [archipelago-pull], verbs: [get] }
{{- range $kind, $data := dict "ClusterRole" $clusterMetadata "Role" (fromYaml $metadata) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{- toYaml $data | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: archipelago-pull }
subjects: [{ kind: ServiceAccount, name: archipelago-pull, namespace: {{ quote $.Release.Namespace }} }]
{{- end }}
