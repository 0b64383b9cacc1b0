{{/* The parts that several workloads share. */}}

{{- define "archipelago.labels" -}}
app.kubernetes.io/name: archipelago
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | quote }}
{{- end }}

{{/* Takes the root and a name. The names are fixed, because a Kubernetes cluster can have only one such driver. */}}
{{- define "archipelago.metadata" -}}
{{- $root := index . 0 -}}
name: archipelago-{{ index . 1 }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{- include "archipelago.labels" $root | nindent 2 }}
{{- end }}

{{/* Takes a component. */}}
{{- define "archipelago.selector" -}}
app.kubernetes.io/name: archipelago
app.kubernetes.io/component: {{ . }}
{{- end }}

{{- define "archipelago.image" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion | replace "+" "_") | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* A host's I/O waits while its node starts, which therefore must not need the registry if the host has the image. */}}
{{- define "archipelago.nodeImage" -}}
{{ include "archipelago.image" . | replace "imagePullPolicy: Always" "imagePullPolicy: IfNotPresent" }}
{{- end }}

{{/* The host's network makes storage independent of the pod network, and records identify processes by their pids. */}}
{{- define "archipelago.hostPod" -}}
hostNetwork: true
hostPID: true
dnsPolicy: ClusterFirstWithHostNet
{{ include "archipelago.pod" . }}
{{- end }}

{{- define "archipelago.pod" -}}
enableServiceLinks: false
imagePullSecrets: {{- range .Values.image.pullSecrets }}
  - name: {{ . | quote }}
{{- else }} []{{ end }}
{{- end }}

{{/* Takes a uid. */}}
{{- define "archipelago.confined" -}}
runAsUser: {{ int . }}
runAsGroup: {{ int . }}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/*
Takes the root and a uid, for a container that uses the host's directories or the driver's socket. SELinux denies both to
the default type. `--reuse-values` omits the defaults that are newer than the installed chart.
*/}}
{{- define "archipelago.confinedOnHost" -}}
{{ include "archipelago.confined" (last .) }}
{{- with dig "seLinuxType" "spc_t" (first .).Values.AsMap }}
seLinuxOptions: { type: {{ quote . }} }
{{- end }}
{{- end }}

{{- define "archipelago.privileged" -}}
privileged: true
runAsUser: 0
runAsGroup: 0
{{- end }}

{{/* Takes the root and the roles, `voter` and `worker`, on whose hosts a pod may run. */}}
{{- define "archipelago.nodeAffinity" -}}
{{- $values := (first .).Values -}}
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms:
      {{- if has "voter" (rest .) }}
      {{- range $values.voters }}
      - matchFields: [{ key: metadata.name, operator: In, values: [{{ quote . }}] }]
      {{- end }}
      {{- end }}
      {{- if has "worker" (rest .) }}
      - matchFields:
          {{- range $values.voters }}
          - { key: metadata.name, operator: NotIn, values: [{{ quote . }}] }
          {{- end }}
        {{- with $values.workers.nodeSelector }}
        matchExpressions:
          {{- range $key, $value := . }}
          - { key: {{ quote $key }}, operator: In, values: [{{ quote $value }}] }
          {{- end }}
        {{- end }}
      {{- end }}
{{- end }}

{{- define "archipelago.env" -}}
- name: HOST
  valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
- name: ADDRESS
  valueFrom: { fieldRef: { fieldPath: status.hostIP } }
- name: ARCHIPELAGO_SOCKET
  value: /var/lib/archipelago/node/admin.sock
{{- end }}

{{- define "archipelago.stateVolume" -}}
- name: state
  hostPath: { path: {{ quote .Values.stateDirectory }}, type: DirectoryOrCreate }
{{- end }}

{{- define "archipelago.admissionSecret" -}}
{{ .Values.admission.tlsSecret | default "archipelago-admission" | quote }}
{{- end }}

{{/* Not empty if snapshots are on. */}}
{{- define "archipelago.hasSnapshots" -}}
{{- $setting := toString .Values.snapshots.enabled -}}
{{- $hasDefinition := .Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1/VolumeSnapshotClass" -}}
{{- if or (eq $setting "true") (and (eq $setting "auto") $hasDefinition) }}true{{ end }}
{{- end }}

{{/* The containers that use block devices. The device records are in /run, where no node can change them. */}}
{{- define "archipelago.deviceEnv" -}}
{{ include "archipelago.env" . }}
- name: ARCHIPELAGO_MAPPED
  value: /run/csi.archipelago/mapped
{{- end }}

{{- define "archipelago.driverEnv" -}}
{{ include "archipelago.deviceEnv" . }}
- name: ARCHIPELAGO_HELPER_SOCKET
  value: /run/csi.archipelago/helpers.sock
{{- end }}

{{/* Takes the propagation of the helpers' mounts. */}}
{{- define "archipelago.deviceMounts" -}}
- { name: state, mountPath: /var/lib/archipelago, readOnly: true }
- { name: dev, mountPath: /dev }
- { name: records, mountPath: /run/csi.archipelago, mountPropagation: {{ . }} }
{{- end }}

{{- define "archipelago.deviceVolumes" -}}
{{ include "archipelago.stateVolume" . }}
- name: dev
  hostPath: { path: /dev, type: Directory }
- name: records
  hostPath: { path: /run/csi.archipelago, type: DirectoryOrCreate }
{{- end }}

{{/* Takes the root, a name, the events and a weight. After a failure, Helm keeps only the job that has failed. */}}
{{- define "archipelago.hookMetadata" -}}
{{ include "archipelago.metadata" (slice . 0 2) }}
annotations:
  helm.sh/hook: {{ index . 2 }}
  helm.sh/hook-weight: {{ quote (last .) }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  helm.sh/hook-output-log-policy: hook-failed
{{- end }}

{{/* A job may run on a cordoned host. With every toleration, it could be scheduled to one that is down. */}}
{{- define "archipelago.jobTolerations" -}}
{{ append .Values.controller.tolerations (dict "key" "node.kubernetes.io/unschedulable" "operator" "Exists") | toJson }}
{{- end }}
