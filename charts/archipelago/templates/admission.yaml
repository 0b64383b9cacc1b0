{{- /* Joining hosts and controllers read the files at each use, so the certificate can be replaced at any time. */ -}}
{{- if not .Values.admission.tlsSecret -}}
apiVersion: v1
kind: Secret
metadata: {{- include "archipelago.metadata" (list . "admission") | nindent 2 }}
type: kubernetes.io/tls
{{- with lookup "v1" "Secret" .Release.Namespace "archipelago-admission" }}
data: {{ toJson .data }}
{{- else }}
{{- $authority := genCA "archipelago" 36500 }}
{{- $pair := genSignedCert "archipelago-admission" nil (list "archipelago-admission") 36500 $authority }}
data:
  ca.crt: {{ b64enc $authority.Cert }}
  tls.crt: {{ b64enc $pair.Cert }}
  tls.key: {{ b64enc $pair.Key }}
{{- end }}
{{- end }}
