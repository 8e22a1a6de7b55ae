{{- define "jraft.labels" -}}
{app.kubernetes.io/name: jraft, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
{{- end }}

{{- /* What follows a pod's name in its host name. */}}
{{- define "jraft.domain" -}}
{{ .Release.Name }}-members.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "jraft.tlsSecret" -}}
{{ .Values.tlsSecret | default (print .Release.Name "-tls") }}
{{- end }}

{{- define "jraft.passwordSecret" -}}
{{ .Values.passwordSecret | default (print .Release.Name "-password") }}
{{- end }}

{{- /* Refuses the changes that the pods could not make safe. */}}
{{- define "jraft.check" -}}
{{- $name := .Release.Name }}
{{- $replicas := int .Values.replicas }}
{{- $voters := int .Values.voters }}
{{- if not .Values.image }}
  {{- fail "name your program's image: --set image=NAME:TAG. To keep the values of the release, add --reuse-values" }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) }}
  {{- fail "the release's name must begin with a letter, and have at most 52 letters, digits and hyphens" }}
{{- end }}
{{- if lt $replicas $voters }}
  {{- fail (printf "replicas is %d, and must be at least voters, which is %d" $replicas $voters) }}
{{- end }}
{{- range .Values.args }}
  {{- if regexMatch "^--?(id|cluster|addr|listen|http|dir|tls|plain-http|seeds|seed-name|voters)(=|$)" . }}
    {{- fail (printf "args has %s, which the chart sets itself" .) }}
  {{- end }}
{{- end }}
{{- $before := dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-bootstrap")) }}
{{- if lt $voters (int $before.voters) }}
  {{- fail (printf "voters is %d, but the groups have %s, and can't lose any" $voters $before.voters) }}
{{- end }}
{{- $running := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- if and (not $running) (lt $replicas (int $before.replicas)) }}
  {{- fail (printf "the data is on the volumes of %s pods, and only running pods hand theirs over: start with replicas=%s, and scale down then" $before.replicas $before.replicas) }}
{{- end }}
{{- end }}
