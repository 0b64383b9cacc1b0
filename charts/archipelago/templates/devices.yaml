{{- /*
The parent of each host's device helpers. No upgrade replaces it, because `fuse` devices end with it. Its template must
not change in an ordinary upgrade either: `helm upgrade --wait` would wait for a replacement until it times out.
*/ -}}
{{- $image := include "archipelago.image" . | fromYaml -}}
{{- if .Values.devices.imageTag -}}
  {{- $_ := set $image "image" (printf "%s:%s" .Values.image.repository .Values.devices.imageTag) -}}
{{- else if .Release.IsUpgrade -}}
  {{- with lookup "apps/v1" "DaemonSet" .Release.Namespace "archipelago-devices" -}}
    {{- /* After a failed installation, the image may be the cause. */ -}}
    {{- if .status.numberReady }}{{ $_ := set $image "image" (first .spec.template.spec.containers).image }}{{ end -}}
  {{- end -}}
{{- end -}}
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "archipelago.metadata" (list . "devices") | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "archipelago.selector" "devices" | nindent 6 }}
  updateStrategy: { type: OnDelete }
  template:
    metadata:
      labels: {{- include "archipelago.selector" "devices" | nindent 8 }}
    spec:
      {{- include "archipelago.hostPod" . | nindent 6 }}
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      # A deleted pod waits this long for the unmount of its `fuse` devices.
      terminationGracePeriodSeconds: 3600
      # kubelet sets this label when the plugin registers. Unlike the voters and workers, it is the same in each revision.
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{ matchExpressions: [{ key: csi.archipelago/cluster, operator: Exists }] }]
      tolerations: [{ operator: Exists }]
      containers:
        - name: devices
          {{- toYaml $image | nindent 10 }}
          # The end of a container's first process kills the helpers, so a shell restarts the service after a crash.
          command:
            - sh
            - -c
            - |
              trap 'kill $service; wait $service; exit 0' TERM
              while :; do
                archipelago kubernetes devices "$@" & service=$!
                wait $service
                # The container of a pod that was deleted by force still serves this host.
                if [ $? = 4 ]; then exit 4; fi
                sleep 1
              done
            - devices
          args: [--driver={{ .Values.devices.driver }}, --node-group={{ int .Values.user }}]
          env: {{- include "archipelago.deviceEnv" . | nindent 12 }}
          resources: { requests: {{ toJson .Values.resources.devices }} }
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- include "archipelago.privileged" . | nindent 12 }}
          volumeMounts:
            {{- include "archipelago.deviceMounts" "Bidirectional" | nindent 12 }}
            - { name: kubelet, mountPath: {{ quote .Values.kubeletDirectory }}, mountPropagation: Bidirectional }
            - { name: modules, mountPath: /lib/modules, readOnly: true }
      volumes:
        {{- include "archipelago.deviceVolumes" . | nindent 8 }}
        - name: kubelet
          hostPath: { path: {{ quote .Values.kubeletDirectory }}, type: Directory }
        - name: modules
          hostPath: { path: /lib/modules }
