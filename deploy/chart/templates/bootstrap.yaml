{{- $name := .Release.Name }}
{{- $before := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-bootstrap") }}
{{- $withheld := dig "data" "withheld" "" $before }}
{{- if not $before }}
  {{- range dig "items" list (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "") }}
    {{- if regexMatch (printf "^data-%s-[0-9]+$" $name) .metadata.name }}
      {{- $withheld = "there were volumes before the installation" }}
    {{- end }}
  {{- end }}
{{- end -}}
# The permit to bootstrap. The first pod claims it by adding the key "ticket", which Helm leaves
# alone. It outlives the release, so that no later installation founds a second group.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-bootstrap
  labels: {{ include "jraft.labels" . }}
  annotations: {helm.sh/resource-policy: keep}
data:
  withheld: {{ $withheld | quote }}
  replicas: {{ .Values.replicas | quote }}
  voters: {{ .Values.voters | quote }}
