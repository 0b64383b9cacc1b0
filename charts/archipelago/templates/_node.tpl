{{/* The configuration of a node, which its pod and the check before an upgrade share. */}}

{{/* Takes the root and a role. Returns keys of node.toml as JSON. */}}
{{- define "archipelago.settings" -}}
{{- $values := (first .).Values -}}
{{- $ceph := $values.store.ceph -}}
{{- $store := dict "kind" "file" "directory" "/mnt/store" "sharedDirectory" true -}}
{{- if $ceph.monitors -}}
  {{- $store = dict "kind" "rados" "client" (printf "client.%s" (trimPrefix "client." $ceph.user)) -}}
  {{- $store = merge $store (pick $ceph "mapsPool" "blocksPool" "namespace") -}}
{{- end -}}
{{- if $values.diskCache.hostPath -}}
  {{- $store = merge $store (dict "diskCache" "/mnt/cache" "diskCacheBytes" $values.diskCache.size) -}}
{{- end -}}
{{- if $values.store.encryption.secret -}}
  {{- $_ := set $store "keyFile" "/etc/archipelago/store-key/key" -}}
{{- end -}}

{{- $http := dict "listen" (printf "%s:%d" (ternary "" "127.0.0.1" $values.dashboard.enabled) (int $values.ports.admin)) -}}
{{- if and $values.dashboard.enabled $values.dashboard.tlsSecret -}}
  {{- $http = merge $http (dict "cert" "/etc/archipelago/dashboard/tls.crt" "key" "/etc/archipelago/dashboard/tls.key") -}}
{{- else if $values.dashboard.enabled -}}
  {{- /* Only where it has an effect: 0.7.0 refuses the key. A rollback writes node.toml again, without it. */ -}}
  {{- $_ := set $http "insecure" $values.dashboard.insecure -}}
{{- end -}}
{{- $own := dict "store" $store "http" $http -}}

{{- $given := deepCopy $values.config -}}
{{- if and $values.objects.enabled (eq (last .) "voter") -}}
  {{- $objects := dict "listen" (printf ":%d" (int $values.ports.objects)) "insecure" $values.objects.insecure -}}
  {{- if $values.objects.tlsSecret -}}
    {{- $objects = merge $objects (dict "cert" "/etc/archipelago/objects/tls.crt" "key" "/etc/archipelago/objects/tls.key") -}}
  {{- end -}}
  {{- $_ := set $own "objects" $objects -}}
  {{- if $values.objects.filesPage -}}
    {{- $_ := set $own "files" (dict "listen" (printf ":%d" (int $values.ports.files))) -}}
  {{- end -}}
{{- else -}}
  {{- /* Any node may own the object index, and so needs the accounts' limits. Only a gateway accepts these keys. */ -}}
  {{- $given = set (omit $given "files") "objects" (omit (get $given "objects" | default dict) "publicUrl" "keystone") -}}
{{- end -}}
{{ mergeOverwrite $given $own | toJson }}
{{- end }}

{{/* In an annotation, so that a change replaces the pods, and a rollback restores it with them. */}}
{{- define "archipelago.nodeAnnotations" -}}
{{- $ceph := .Values.store.ceph -}}
kubectl.kubernetes.io/default-container: node
{{- if $ceph.monitors }}
csi.archipelago/ceph-conf: |
  [global]
  mon_host = {{ join "," $ceph.monitors }}
  keyfile = /etc/ceph/key
  keyring = /dev/null
  {{- range $key, $value := $ceph.config }}
  {{ $key }} = {{ $value }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The group of the files of a Secret. With `fsGroup` instead, kubelet could change every file of a shared store. */}}
{{- define "archipelago.nodeGroups" -}}
securityContext: { supplementalGroups: [0] }
{{- end }}

{{/* Gives the node's user the directories that kubelet has created for root, and an empty store. */}}
{{- define "archipelago.prepare" -}}
name: prepare
{{ include "archipelago.nodeImage" . }}
command:
  - sh
  - -ec
  - |
    for directory in /var/lib/archipelago /mnt/cache; do
      if [ -d "$directory" ] && [ -O "$directory" ]; then chown "$0:$0" "$directory"; fi
    done
    # A file server may refuse this. The node then names the remedy.
    if [ -O /mnt/store ] && ! ls -A /mnt/store | grep -qvx lost+found; then chown "$0:$0" /mnt/store || true; fi
  - {{ int .Values.user | quote }}
resources: { requests: {{ toJson .Values.resources.sidecar }} }
securityContext:
  {{- $context := include "archipelago.confinedOnHost" (list . 0) | fromYaml }}
  {{- $_ := set $context.capabilities "add" (list "CHOWN") }}
  {{- toYaml $context | nindent 2 }}
volumeMounts: {{- include "archipelago.dataMounts" . | nindent 2 }}
{{- end }}

{{/* Takes the root, a role and a mode. */}}
{{- define "archipelago.nodeContainer" -}}
{{- $root := first . -}}
{{- $role := index . 1 -}}
name: node
{{ include (eq (last .) "check" | ternary "archipelago.image" "archipelago.nodeImage") $root }}
args:
  - kubernetes
  - node
  - --mode={{ last . }}
  - --host=$(HOST)
  - --address=$(ADDRESS)
  - --voters={{ join "," $root.Values.voters }}
  - --port={{ int $root.Values.ports.control }}
  - --admission-port={{ int $root.Values.ports.admission }}
  {{- /* kubelet would expand $(NAME) in the user's settings. */}}
  - {{ printf "--settings=%s" (include "archipelago.settings" (list $root $role)) | replace "$" "$$" | quote }}
env:
  {{- include "archipelago.env" $root | nindent 2 }}
  {{- /* It shortens a restart, during which the I/O of this host waits. */}}
  - name: NODE_COMPILE_CACHE
    value: /var/lib/archipelago/compile-cache
{{- if and (eq $role "voter") $root.Values.backups.credentialsSecret }}
envFrom: [{ secretRef: { name: {{ quote $root.Values.backups.credentialsSecret }} } }]
{{- end }}
securityContext: {{- include "archipelago.confinedOnHost" (list $root $root.Values.user) | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "archipelago.dataMounts" -}}
- { name: state, mountPath: /var/lib/archipelago }
{{- if not .Values.store.ceph.monitors }}
- { name: store, mountPath: /mnt/store, mountPropagation: HostToContainer }
{{- end }}
{{- if .Values.diskCache.hostPath }}
- { name: cache, mountPath: /mnt/cache }
{{- end }}
{{- end }}

{{/* Takes the root and a role. Returns the Secrets with certificates and keys, by their directories. */}}
{{- define "archipelago.nodeSecrets" -}}
{{- $values := (first .).Values -}}
{{- if and (eq (last .) "voter") $values.backups.keySecret }}
backup-keys: {{ quote $values.backups.keySecret }}
{{- end }}
{{- range $table := ternary (list "dashboard" "objects") (list "dashboard") (eq (last .) "voter") }}
{{- with get $values $table }}
{{- if and .enabled .tlsSecret }}
{{ $table }}: {{ quote .tlsSecret }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the root and a role. */}}
{{- define "archipelago.nodeMounts" -}}
{{ include "archipelago.dataMounts" (first .) }}
- { name: tmp, mountPath: /tmp, subPath: tmp }
- { name: tmp, mountPath: /var/tmp, subPath: var-tmp }
{{- if (first .).Values.store.ceph.monitors }}
- { name: ceph, mountPath: /etc/ceph, readOnly: true }
{{- end }}
{{- /* With a subPath, a replaced key would not reach a running pod. */}}
{{- if (first .).Values.store.encryption.secret }}
- { name: store-key, mountPath: /etc/archipelago/store-key, readOnly: true }
{{- end }}
{{- range $name, $_ := include "archipelago.nodeSecrets" . | fromYaml }}
- { name: {{ $name }}, mountPath: /etc/archipelago/{{ $name }}, readOnly: true }
{{- end }}
{{- if and (eq (last .) "voter") (first .).Values.backups.claimName }}
- { name: backups, mountPath: /mnt/backups }
{{- end }}
{{- end }}

{{/* Takes the root and a role. */}}
{{- define "archipelago.nodeVolumes" -}}
{{- $values := (first .).Values -}}
{{ include "archipelago.stateVolume" (first .) }}
- { name: tmp, emptyDir: {} }
{{- with $values.store }}
{{- if .ceph.monitors }}
- name: ceph
  projected:
    defaultMode: 288 # 0440
    sources:
      - secret: { name: {{ quote .ceph.secret }}, items: [{ key: {{ quote .ceph.secretKey }}, path: key }] }
      - downwardAPI:
          items: [{ path: ceph.conf, fieldRef: { fieldPath: "metadata.annotations['csi.archipelago/ceph-conf']" } }]
{{- else if .directory.claimName }}
- { name: store, persistentVolumeClaim: { claimName: {{ quote .directory.claimName }} } }
{{- else }}
- { name: store, hostPath: { path: {{ quote .directory.hostPath }}, type: Directory } }
{{- end }}
{{- /* Not optional: kubelet would remove the file from running pods if the Secret were deleted. */}}
{{- if .encryption.secret }}
- name: store-key
  secret:
    secretName: {{ quote .encryption.secret }}
    defaultMode: 288 # 0440
    items: [{ key: {{ quote .encryption.secretKey }}, path: key }]
{{- end }}
{{- end }}
{{- with $values.diskCache.hostPath }}
- { name: cache, hostPath: { path: {{ quote . }}, type: DirectoryOrCreate } }
{{- end }}
{{- range $name, $secret := include "archipelago.nodeSecrets" . | fromYaml }}
- { name: {{ $name }}, secret: { secretName: {{ quote $secret }} } }
{{- end }}
{{- if and (eq (last .) "voter") $values.backups.claimName }}
- { name: backups, persistentVolumeClaim: { claimName: {{ quote $values.backups.claimName }} } }
{{- end }}
{{- end }}
