{{- $name := .Release.Name }}
{{- $namespace := .Release.Namespace }}
{{- if not .Values.passwordSecret }}
{{- $before := lookup "v1" "Secret" $namespace (print $name "-password") }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-password
  labels: {{ include "jraft.labels" . }}
  annotations: {helm.sh/resource-policy: keep}
data:
  password: {{ dig "data" "password" (randAlphaNum 32 | b64enc) $before }}
  metrics: {{ dig "data" "metrics" (randAlphaNum 32 | b64enc) $before }}
{{- end }}
{{- if not .Values.tlsSecret }}
{{- $authority := dict }}
{{- with lookup "v1" "Secret" $namespace (print $name "-authority") }}
  {{- $authority = buildCustomCert (index .data "tls.crt") (index .data "tls.key") }}
{{- else }}
  {{- $authority = genCA (print $name " authority") 10950 }}
{{- end }}
{{- $service := printf "%s.%s.svc" $name $namespace }}
{{- $hosts := list (print "*." (include "jraft.domain" .)) $name (print $name "." $namespace) $service (print $service ".cluster.local") "localhost" }}
{{- $certificate := genSignedCert $name (list "127.0.0.1") $hosts 730 $authority }}
---
# No pod mounts this one.
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-authority
  labels: {{ include "jraft.labels" . }}
  annotations: {helm.sh/resource-policy: keep}
data:
  tls.crt: {{ $authority.Cert | b64enc }}
  tls.key: {{ $authority.Key | b64enc }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-tls
  labels: {{ include "jraft.labels" . }}
  annotations: {helm.sh/resource-policy: keep} # after a change to tlsSecret, old pods still mount it
data:
  ca.crt: {{ $authority.Cert | b64enc }}
  tls.crt: {{ $certificate.Cert | b64enc }}
  tls.key: {{ $certificate.Key | b64enc }}
{{- end }}
