{{- $name := include "jraft.name" . }}
{{- $before := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-bootstrap") }}
{{- $withheld := dig "data" "withheld" "" $before }}
{{- if dig "data" "ticket" "" $before }}
  {{- $withheld = "it has been claimed" }}
{{- else if and (not $before) (ne (include "jraft.volumes" .) "0") }}
  {{- $withheld = "there were volumes before the installation" }}
{{- end -}}
# The permit to bootstrap. The first pod claims it by adding the key "ticket", which Helm leaves
# alone unless it is forced. It outlives the release, so that no later installation founds a second group.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-bootstrap
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.labels" . }}
  annotations: {helm.sh/resource-policy: keep}
data:
  withheld: {{ $withheld | quote }}
  replicas: {{ .Values.replicas | quote }}
  voters: {{ .Values.voters | quote }}
