{{- /* The rules between values, which the schema could only report in its own terms. */ -}}
{{- with .Values }}
{{- if not .image.repository }}
  {{- fail "image.repository is required: build the image as docs/guides/kubernetes.md describes" }}
{{- end }}
{{- if not (has (len .voters) (list 1 3 5)) }}
  {{- fail "voters must name 1, 3 or 5 Nodes, for example --set 'voters={host1,host2,host3}'" }}
{{- end }}
{{- if ne (len (compact (list (join "" .store.ceph.monitors) .store.directory.claimName .store.directory.hostPath))) 1 }}
  {{- fail "set exactly one of store.ceph.monitors, store.directory.claimName and store.directory.hostPath" }}
{{- end }}
{{- if ne (empty .store.ceph.monitors) (empty .store.ceph.secret) }}
  {{- fail "store.ceph.monitors and store.ceph.secret belong together: set both or neither" }}
{{- end }}
{{- if ne (empty .diskCache.hostPath) (empty .diskCache.size) }}
  {{- fail "diskCache.hostPath and diskCache.size belong together: set both or neither" }}
{{- end }}
{{- if and .diskCache.hostPath (not .store.ceph.monitors) }}
  {{- fail "diskCache needs a Ceph store" }}
{{- end }}
{{- range $name, $table := pick . "dashboard" "objects" }}
  {{- if and $table.enabled (not (or $table.tlsSecret $table.insecure)) }}
    {{- fail (printf "%s.enabled needs %s.tlsSecret, or %s.insecure=true to send credentials in clear text" $name $name $name) }}
  {{- end }}
{{- end }}
{{- if and .serviceMonitor.enabled (not .dashboard.enabled) }}
  {{- fail "serviceMonitor.enabled needs dashboard.enabled, because the admin API serves the metrics" }}
{{- end }}
{{- $ports := list (add1 (int .ports.control)) }}
{{- range .ports }}{{ $ports = append $ports (int64 .) }}{{ end }}
{{- if ne (len (uniq $ports)) (len $ports) }}
  {{- fail "the ports must differ from each other, and from the one after ports.control" }}
{{- end }}
{{- end }}

{{- with lookup "storage.k8s.io/v1" "CSIDriver" "" "csi.archipelago" }}
{{- if not (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) }}
  {{- fail "the driver csi.archipelago is already installed from the manifests of the host package: the chart cannot take over its nodes" }}
{{- end }}
{{- end }}

{{- /* Each host would join as a new member, or lose the access to its files and mounts. */ -}}
{{- range $name, $keys := dict "voter" (list "stateDirectory" "user") "plugin" (list "kubeletDirectory") }}
{{- $running := lookup "apps/v1" "DaemonSet" $.Release.Namespace (printf "archipelago-%s" $name) }}
{{- range $key := ternary $keys list (gt (int (dig "status" "numberReady" 0 $running)) 0) }}
{{- $old := dig "metadata" "annotations" (printf "csi.archipelago/%s" $key) "" $running }}
{{- if and $.Release.IsUpgrade $old (ne $old (toJson (get $.Values $key))) }}
  {{- fail (printf "%s is %s in the running cluster, and cannot change: did you omit --reset-then-reuse-values?" $key $old) }}
{{- end }}
{{- end }}
{{- end }}

{{- with lookup "apps/v1" "DaemonSet" .Release.Namespace "archipelago-voter" }}
{{- if and $.Values.paused (gt (mul 2 (dig "status" "numberReady" 0 .)) (int64 (dig "status" "desiredNumberScheduled" 0 .))) }}
  {{- fail "most voters are ready, so the cluster needs no recovery: `paused` would only stop the I/O of its pods" }}
{{- end }}
{{- end }}

{{- /* A node cannot start from a volume that it must serve first. */ -}}
{{- range compact (list .Values.store.directory.claimName .Values.backups.claimName) }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace . }}
{{- if eq (dig "metadata" "annotations" "volume.kubernetes.io/storage-provisioner" "" $claim) "csi.archipelago" }}
  {{- fail (printf "the claim %s is an Archipelago volume: the nodes need one of another driver" .) }}
{{- end }}
{{- end }}

{{- /* A misspelled voter would leave the cluster without a founder or without redundancy. `helm template` sees no Node. */ -}}
{{- if and .Release.IsInstall (lookup "v1" "Namespace" "" "kube-system") }}
{{- range .Values.voters }}
{{- if not (lookup "v1" "Node" "" .) }}
  {{- fail (printf "the voter %s is not a Node: see `kubectl get nodes`" .) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The pods would wait for the key without a message in their logs. */ -}}
{{- with .Values.store.encryption }}
{{- if and .secret (lookup "v1" "Namespace" "" "kube-system") }}
{{- if not (dig "data" .secretKey "" (lookup "v1" "Secret" $.Release.Namespace .secret)) }}
  {{- fail (printf "store.encryption needs the Secret %s/%s with the key in its entry '%s': the chart never creates a key" $.Release.Namespace .secret .secretKey) }}
{{- end }}
{{- end }}
{{- end }}
