{{- if .Values.objects.enabled }}
---
apiVersion: v1
kind: Service
metadata: {{- include "archipelago.metadata" (list . "objects") | nindent 2 }}
spec:
  selector: {{- include "archipelago.selector" "voter" | nindent 4 }}
  ports:
    - { name: objects, port: {{ int .Values.ports.objects }} }
    {{- if .Values.objects.filesPage }}
    - { name: files, port: {{ int .Values.ports.files }} }
    {{- end }}
{{- end }}
{{- if .Values.dashboard.enabled }}
---
apiVersion: v1
kind: Service
metadata: {{- include "archipelago.metadata" (list . "dashboard") | nindent 2 }}
spec:
  selector: {{- include "archipelago.selector" "voter" | nindent 4 }}
  # The dashboard is needed most when the cluster has no quorum, and a session belongs to one node.
  publishNotReadyAddresses: true
  sessionAffinity: ClientIP
  ports: [{ name: admin, port: {{ int .Values.ports.admin }} }]
{{- end }}
{{- if and .Values.serviceMonitor.enabled (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1/ServiceMonitor") }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "archipelago.metadata" (list . "metrics") | nindent 2 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  selector: { csi.archipelago/node: "true" }
  publishNotReadyAddresses: true
  ports: [{ name: admin, port: {{ int .Values.ports.admin }} }]
---
{{- $monitor := .Values.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: archipelago
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "archipelago.labels" . | fromYaml | merge (deepCopy $monitor.labels) | toJson }}
spec:
  selector:
    matchLabels: {{- include "archipelago.selector" "metrics" | nindent 6 }}
  endpoints:
    - port: admin
      interval: {{ $monitor.interval }}
      authorization: { credentials: { name: {{ quote $monitor.tokenSecret }}, key: token } }
      {{- if .Values.dashboard.tlsSecret }}
      scheme: https
      tlsConfig: {{ toJson $monitor.tlsConfig }}
      {{- end }}
{{- end }}
