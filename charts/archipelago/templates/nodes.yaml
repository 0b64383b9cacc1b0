{{- /* One node on each host. A drain ignores DaemonSets, so the node outlasts the pods whose volumes it serves. */ -}}
{{- range $role := list "voter" "worker" }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "archipelago.metadata" (list $ $role) | nindent 2 }}
  annotations:
    csi.archipelago/stateDirectory: {{ toJson $.Values.stateDirectory | quote }}
    csi.archipelago/user: {{ toJson $.Values.user | quote }}
spec:
  selector:
    matchLabels: {{- include "archipelago.selector" $role | nindent 6 }}
  {{- if eq $role "voter" }}
  # One at a time, and long enough for a new voter to get its vote.
  minReadySeconds: 15
  {{- end }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: {{ eq $role "voter" | ternary 1 $.Values.workers.maxUnavailable }}
  template:
    metadata:
      labels:
        {{- include "archipelago.selector" $role | nindent 8 }}
        csi.archipelago/node: "true"
      annotations: {{- include "archipelago.nodeAnnotations" $ | nindent 8 }}
    spec:
      {{- include "archipelago.hostPod" $ | nindent 6 }}
      {{- include "archipelago.nodeGroups" $ | nindent 6 }}
      serviceAccountName: archipelago-node
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 120
      affinity: {{- include "archipelago.nodeAffinity" (list $ $role) | nindent 8 }}
      tolerations: [{ operator: Exists }]
      initContainers:
        - {{ include "archipelago.prepare" $ | indent 10 | trim }}
      containers:
        - {{ include "archipelago.nodeContainer" (list $ $role (ternary "pause" "run" $.Values.paused)) | indent 10 | trim }}
          resources: { requests: {{ get $.Values.resources $role | toJson }} }
          ports:
            - { name: admin, containerPort: {{ int $.Values.ports.admin }} }
          # No liveness probe: a node without a quorum still serves its volumes, and could not start again.
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
              {{- if not $.Values.dashboard.enabled }}
              host: 127.0.0.1
              {{- else if $.Values.dashboard.tlsSecret }}
              scheme: HTTPS
              {{- end }}
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            {{- include "archipelago.nodeMounts" (list $ $role) | nindent 12 }}
            - { name: admission, mountPath: /etc/archipelago/admission, readOnly: true }
            - { name: stop, mountPath: /run/csi.archipelago/node, readOnly: true }
      volumes:
        {{- include "archipelago.nodeVolumes" (list $ $role) | nindent 8 }}
        - name: admission
          projected:
            sources:
              - serviceAccountToken: { audience: archipelago-admission, expirationSeconds: 600, path: token }
              # Only a joining host needs it.
              - secret:
                  name: {{ include "archipelago.admissionSecret" $ }}
                  items: [{ key: ca.crt, path: ca.crt }]
                  optional: true
        - name: stop
          hostPath: { path: /run/csi.archipelago/node, type: DirectoryOrCreate }
{{- end }}
