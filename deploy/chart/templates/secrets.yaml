{{- $name := include "jraft.name" . }}
{{- $namespace := .Release.Namespace }}
{{- if not .Values.passwordSecret }}
{{- $before := lookup "v1" "Secret" $namespace (print $name "-password") }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-password
  namespace: {{ .Release.Namespace | quote }}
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
  namespace: {{ .Release.Namespace | quote }}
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
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.labels" . }}
  annotations: {helm.sh/resource-policy: keep} # after a change to tlsSecret, old pods still mount it
data:
  ca.crt: {{ $authority.Cert | b64enc }}
  tls.crt: {{ $certificate.Cert | b64enc }}
  tls.key: {{ $certificate.Key | b64enc }}
{{- end }}
{{- /*
Helm 3 can't roll back to a revision with an object that exists, but that the current revision lacks. So the
Secrets above stay in the release when the values name other Secrets, until somebody deletes them.
*/}}
{{- $unused := list }}
{{- if .Values.tlsSecret }}
  {{- $unused = list (print $name "-tls") (print $name "-authority") }}
{{- end }}
{{- if .Values.passwordSecret }}
  {{- $unused = append $unused (print $name "-password") }}
{{- end }}
{{- range without $unused .Values.tlsSecret .Values.passwordSecret }}
{{- $kept := lookup "v1" "Secret" $namespace . }}
{{- if eq (dig "metadata" "labels" "app.kubernetes.io/name" "" $kept) "jraft" }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  namespace: {{ $namespace | quote }}
  labels: {{ include "jraft.labels" $ }}
  annotations: {helm.sh/resource-policy: keep}
{{ pick $kept "type" "data" | toYaml }}
{{- end }}
{{- end }}
