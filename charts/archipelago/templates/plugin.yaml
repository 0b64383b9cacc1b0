{{- /* The CSI node service. It has no state, so it can be replaced at any time. */ -}}
{{- $directory := printf "%s/plugins/csi.archipelago" .Values.kubeletDirectory -}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "archipelago.metadata" (list . "plugin") | nindent 2 }}
  annotations:
    csi.archipelago/kubeletDirectory: {{ toJson .Values.kubeletDirectory | quote }}
spec:
  selector:
    matchLabels: {{- include "archipelago.selector" "plugin" | nindent 6 }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: { maxUnavailable: 50% }
  template:
    metadata:
      labels: {{- include "archipelago.selector" "plugin" | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: driver
    spec:
      {{- include "archipelago.hostPod" . | nindent 6 }}
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      affinity: {{- include "archipelago.nodeAffinity" (list . "voter" "worker") | nindent 8 }}
      tolerations: [{ operator: Exists }]
      # If it fails, the driver does not register, and Kubernetes keeps pods with volumes off this host.
      initContainers:
        - name: prepare-host
          {{- include "archipelago.image" . | nindent 10 }}
          args: [kubernetes, prepare-host, --driver={{ .Values.devices.driver }}, --udev-rules=/run/udev/rules.d]
          resources: { requests: {{ toJson .Values.resources.driver }} }
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- include "archipelago.privileged" . | nindent 12 }}
          volumeMounts:
            - { name: dev, mountPath: /dev }
            - { name: modules, mountPath: /lib/modules, readOnly: true }
            - { name: udev-rules, mountPath: /run/udev/rules.d }
      containers:
        - name: driver
          {{- include "archipelago.image" . | nindent 10 }}
          args: [csi, --mode=node, --host=$(HOST), --endpoint=unix:///csi/csi.sock]
          env: {{- include "archipelago.driverEnv" . | nindent 12 }}
          resources: { requests: {{ toJson .Values.resources.driver }} }
          securityContext: {{- include "archipelago.privileged" . | nindent 12 }}
          volumeMounts:
            {{- include "archipelago.deviceMounts" "HostToContainer" | nindent 12 }}
            - { name: kubelet, mountPath: {{ quote .Values.kubeletDirectory }}, mountPropagation: Bidirectional }
            - { name: socket, mountPath: /csi }
        - name: registrar
          image: {{ quote .Values.sidecars.registrar }}
          args: [--csi-address=/csi/csi.sock, {{ printf "--kubelet-registration-path=%s/csi.sock" $directory | quote }}]
          resources: { requests: {{ toJson .Values.resources.sidecar }} }
          securityContext: {{- include "archipelago.confinedOnHost" (list . 0) | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
            - { name: registration, mountPath: /registration }
      volumes:
        {{- include "archipelago.deviceVolumes" . | nindent 8 }}
        - name: kubelet
          hostPath: { path: {{ quote .Values.kubeletDirectory }}, type: Directory }
        - name: modules
          hostPath: { path: /lib/modules }
        - name: udev-rules
          hostPath: { path: /run/udev/rules.d, type: DirectoryOrCreate }
        - name: socket
          hostPath: { path: {{ quote $directory }}, type: DirectoryOrCreate }
        - name: registration
          hostPath: { path: {{ printf "%s/plugins_registry" .Values.kubeletDirectory | quote }}, type: Directory }
