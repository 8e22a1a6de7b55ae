{{- /*
With --reuse-values, Helm takes the defaults from the chart that was installed before. So the templates must
work without the values that were added after version 0.1.0 of the chart.
*/}}

{{- /* The name of the StatefulSet, and the prefix of all other names. */}}
{{- define "jraft.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "jraft.labels" -}}
{app.kubernetes.io/name: jraft, app.kubernetes.io/instance: {{ include "jraft.name" . | quote }}}
{{- end }}

{{- /* What follows a pod's name in its host name. */}}
{{- define "jraft.domain" -}}
{{ include "jraft.name" . }}-members.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "jraft.tlsSecret" -}}
{{ .Values.tlsSecret | default (print (include "jraft.name" .) "-tls") }}
{{- end }}

{{- define "jraft.passwordSecret" -}}
{{ .Values.passwordSecret | default (print (include "jraft.name" .) "-password") }}
{{- end }}

{{- /* The number of volumes that the release's pods have claimed, also in an earlier installation. */}}
{{- define "jraft.volumes" -}}
{{- $count := 0 }}
{{- range dig "items" list (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "") }}
  {{- if regexMatch (printf "^data-%s-[0-9]+$" (include "jraft.name" $)) .metadata.name }}
    {{- $count = add1 $count }}
  {{- end }}
{{- end }}
{{- $count }}
{{- end }}

{{- /* What Kubernetes does not let change in a StatefulSet. */}}
{{- define "jraft.storage" -}}
size={{ .Values.storage.size }},className={{ .Values.storage.className }}
{{- end }}

{{- /* The Secret whose ca.crt the pods trust. */}}
{{- define "jraft.caSecret" -}}
{{ .Values.caSecret | default (include "jraft.tlsSecret" .) }}
{{- end }}

{{- define "jraft.serviceAccount" -}}
{{ (.Values.serviceAccount).name | default (include "jraft.name" .) }}
{{- end }}

{{- /* The account of the pods that take and restore backups. */}}
{{- define "jraft.backupAccount" -}}
{{- $account := (.Values.backup).serviceAccount | default dict }}
{{- $account.name | default ($account.create | default false | ternary (print (include "jraft.name" .) "-backup") (include "jraft.serviceAccount" .)) }}
{{- end }}

{{- /* The fields that the specs of all pods share. */}}
{{- define "jraft.podSettings" -}}
{{- $security := deepCopy (.Values.podSecurityContext | default dict) }}
{{- /* OpenShift assigns each namespace its own ids, and rejects the chart's default. */}}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
  {{- range list "runAsUser" "runAsGroup" "fsGroup" }}
    {{- if eq (int (get $security .)) 65532 }}
      {{- $_ := unset $security . }}
    {{- end }}
  {{- end }}
{{- end -}}
# The variables of service links could be mistaken for the program's settings.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext: {{ toJson $security }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "jraft.securityContext" -}}
{{- $strict := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- mergeOverwrite $strict (.Values.securityContext | default dict) | toJson }}
{{- end }}

{{- /* The fields that all containers with the program's image share. */}}
{{- define "jraft.containerSettings" -}}
image: {{ .Values.image | quote }}
{{- with .Values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- with .Values.envFrom }}
envFrom: {{ toJson . }}
{{- end }}
securityContext: {{ include "jraft.securityContext" . }}
{{- end }}

{{- /* The value affinity, with the rule of onePodPerNode added. */}}
{{- define "jraft.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- if ne (toString .Values.onePodPerNode) "false" }}
  {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
  {{- $rule := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "jraft.labels" . | fromYaml)) }}
  {{- $anti := $affinity.podAntiAffinity | default dict }}
  {{- $_ := set $affinity "podAntiAffinity" (set $anti $required (append (dig $required list $anti) $rule)) }}
{{- end }}
{{- with $affinity }}{{ toJson . }}{{ end }}
{{- end }}
