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

{{- /* The number of volumes that the release's pods have claimed, also in an earlier installation. */}}
{{- define "jraft.volumes" -}}
{{- $count := 0 }}
{{- range dig "items" list (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "") }}
  {{- if regexMatch (printf "^data-%s-[0-9]+$" $.Release.Name) .metadata.name }}
    {{- $count = add1 $count }}
  {{- end }}
{{- end }}
{{- $count }}
{{- end }}

{{- /* What Kubernetes does not let change in a StatefulSet. */}}
{{- define "jraft.storage" -}}
size={{ .Values.storage.size }},className={{ .Values.storage.className }}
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
{{- /* A cluster answers with a list, even if that is empty. */}}
{{- if not (or (and .Values.tlsSecret .Values.passwordSecret) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "")) }}
  {{- fail "the chart can't see the cluster, as under helm template or Argo CD, so each rendering would replace the authority and the password: set tlsSecret and passwordSecret. For a preview, use --dry-run=server" }}
{{- end }}
{{- $before := dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-bootstrap")) }}
{{- if lt $voters (int $before.voters) }}
  {{- fail (printf "voters is %d, but the groups have %s, and can't lose any" $voters $before.voters) }}
{{- end }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $running := int (dig "spec" "replicas" 0 $set) }}
{{- if and (not $set) (or $before.ticket $before.withheld) (eq (include "jraft.volumes" .) "0") }}
  {{- fail (printf "an earlier installation had a group, and its volumes are gone. Bring them back, or begin with an empty group: kubectl delete configmap --namespace %s %s-bootstrap" .Release.Namespace $name) }}
{{- end }}
{{- if and (not $running) (lt $replicas (int $before.replicas)) }}
  {{- fail (printf "the data is on the volumes of %s pods, and only running pods hand theirs over: start with replicas=%s, and scale down then" $before.replicas $before.replicas) }}
{{- end }}
{{- $down := list }}
{{- range untilStep $replicas $running 1 }}
  {{- $pod := printf "%s-%d" $name . }}
  {{- $runs := false }}
  {{- range dig "status" "containerStatuses" list (lookup "v1" "Pod" $.Release.Namespace $pod) }}
    {{- $runs = or $runs (and (eq .name "service") .started) }}
  {{- end }}
  {{- $claim := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (print "data-" $pod) }}
  {{- if and (not $runs) (eq (dig "status" "phase" "" $claim) "Bound") }}
    {{- $down = append $down $pod }}
  {{- end }}
{{- end }}
{{- if gt (mul 2 (len $down)) $voters }}
  {{- fail (printf "%s don't run, so they can't hand over, and they may have a group's majority: mend them first. If raftctl members shows that they have nothing, use kubectl scale" (join " and " $down)) }}
{{- end }}
{{- $storage := dig "metadata" "annotations" "jraft/storage" "" $set }}
{{- if and $storage (ne $storage (include "jraft.storage" .)) }}
  {{- fail (printf "the StatefulSet has the storage %s, which Kubernetes does not let change. Delete it without its pods, and repeat this command: kubectl delete statefulset --namespace %s %s --cascade=orphan. Only new volumes get the new values; enlarge the others with kubectl edit pvc" $storage .Release.Namespace $name) }}
{{- end }}
{{- end }}
