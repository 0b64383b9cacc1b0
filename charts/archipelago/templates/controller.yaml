{{- /*
The CSI controller and the admission of hosts, on each voter's host. The sidecars elect leaders. When a host's node has
been down for 20 seconds, its driver exits, and the liveness probes stop the sidecars, which would otherwise keep their
leases. The startup probes then let them wait for the node without further restarts.
*/ -}}
{{- $sidecars := dict
  "provisioner" (list "--extra-create-metadata" "--default-fstype=ext4" "--feature-gates=VolumeAttributesClass=true")
  "attacher" list
  "resizer" list -}}
{{- if include "archipelago.hasSnapshots" . -}}
  {{- $groups := .Values.snapshots.groups | ternary (list "--feature-gates=CSIVolumeGroupSnapshot=true") list -}}
  {{- $_ := set $sidecars "snapshotter" (prepend $groups "--extra-create-metadata") -}}
{{- end -}}
{{- $probe := dict "httpGet" (dict "path" "/healthz" "port" (int .Values.ports.health)) "periodSeconds" 5 "timeoutSeconds" 5 -}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "archipelago.metadata" (list . "controller") | nindent 2 }}
spec:
  replicas: {{ len .Values.voters }}
  selector:
    matchLabels: {{- include "archipelago.selector" "controller" | nindent 6 }}
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
  template:
    metadata:
      labels: {{- include "archipelago.selector" "controller" | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: driver
    spec:
      {{- include "archipelago.hostPod" . | nindent 6 }}
      serviceAccountName: archipelago-controller
      priorityClassName: system-cluster-critical
      affinity: {{- include "archipelago.nodeAffinity" (list . "voter") | nindent 8 }}
      tolerations: {{ toJson .Values.controller.tolerations }}
      containers:
        # It is privileged because it replays the journal of a file system for several readers.
        - name: driver
          {{- include "archipelago.image" . | nindent 10 }}
          args: [csi, --mode=controller, --host=$(HOST), --endpoint=unix:///csi/csi.sock]
          env: {{- include "archipelago.driverEnv" . | nindent 12 }}
          resources: { requests: {{ toJson .Values.resources.driver }} }
          securityContext: {{- include "archipelago.privileged" . | nindent 12 }}
          volumeMounts:
            {{- include "archipelago.deviceMounts" "HostToContainer" | nindent 12 }}
            - { name: socket, mountPath: /csi }
        - name: members
          {{- include "archipelago.image" . | nindent 10 }}
          args:
            - kubernetes
            - members
            - --address=$(ADDRESS)
            - --admission-port={{ int .Values.ports.admission }}
            - --account={{ .Release.Namespace }}:archipelago-node
          env: {{- include "archipelago.env" . | nindent 12 }}
          # A port of the host, so no host gets two of these pods.
          ports:
            - { name: admission, containerPort: {{ int .Values.ports.admission }} }
          resources: { requests: {{ toJson .Values.resources.members }} }
          securityContext: {{- include "archipelago.confinedOnHost" (list . .Values.user) | nindent 12 }}
          volumeMounts:
            - { name: state, mountPath: /var/lib/archipelago, readOnly: true }
            - { name: admission, mountPath: /etc/archipelago/admission, readOnly: true }
        {{- range $name, $args := $sidecars }}
        - name: {{ $name }}
          image: {{ get $.Values.sidecars $name | quote }}
          args: {{ concat (list "--csi-address=/csi/csi.sock" "--leader-election" "--timeout=60s") $args | toJson }}
          resources: { requests: {{ toJson $.Values.resources.sidecar }} }
          securityContext: {{- include "archipelago.confinedOnHost" (list $ 0) | nindent 12 }}
          startupProbe: {{ merge (dict "failureThreshold" 1000000) $probe | toJson }}
          livenessProbe: {{ merge (dict "failureThreshold" 5) $probe | toJson }}
          volumeMounts: [{ name: socket, mountPath: /csi }]
        {{- end }}
        - name: health
          image: {{ quote .Values.sidecars.health }}
          args: [--csi-address=/csi/csi.sock, "--http-endpoint=:{{ int .Values.ports.health }}", --probe-timeout=5s]
          resources: { requests: {{ toJson .Values.resources.sidecar }} }
          securityContext: {{- include "archipelago.confinedOnHost" (list $ 0) | nindent 12 }}
          readinessProbe: {{ toJson $probe }}
          volumeMounts: [{ name: socket, mountPath: /csi }]
      volumes:
        {{- include "archipelago.deviceVolumes" . | nindent 8 }}
        - { name: socket, emptyDir: {} }
        - { name: admission, secret: { secretName: {{ include "archipelago.admissionSecret" . }} } }
---
# A controller is ready only while the voter of its host is. So this budget lets only one voter's host be drained at once.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "archipelago.metadata" (list . "controller") | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "archipelago.selector" "controller" | nindent 6 }}
