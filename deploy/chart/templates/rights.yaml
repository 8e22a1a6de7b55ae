{{- $name := include "jraft.name" . }}
{{- $account := .Values.serviceAccount | default dict }}
{{- $pods := list }}
{{- range until 256 }}
  {{- $pods = append $pods (printf "%s-%d" $name .) }}
{{- end }}
{{- /*
Programs before release 9 list the pods, and the chart can't tell which release an image has. So by default only a new
installation goes without that permission. Without a view of the cluster, no installation is known to be new.
*/}}
{{- $lists := not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "") }}
{{- range dig "rules" list (lookup "rbac.authorization.k8s.io/v1" "Role" .Release.Namespace $name) }}
  {{- $lists = or $lists (has "list" .verbs) }}
{{- end }}
{{- if kindIs "bool" $account.listPods }}
  {{- $lists = $account.listPods }}
{{- end -}}
# A pod asks whether it may stop, whether it leaves for good, where the others are, and whether it may bootstrap.
# During a rollout, it deletes the broken pods that Kubernetes would never reach.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.labels" . }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name | quote }}], verbs: [get]}
  - {apiGroups: [""], resources: [namespaces], resourceNames: [{{ .Release.Namespace | quote }}], verbs: [get]}
  {{- if $lists }}
  - {apiGroups: [""], resources: [pods], verbs: [get, list]}
  {{- else }}
  # These are all possible names, because pods above replicas exist during a scale-down, and after kubectl scale.
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get]}
  {{- end }}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ slice $pods 0 (int .Values.replicas) | toJson }}, verbs: [delete]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-bootstrap], verbs: [get, patch]}
{{- if dig "create" true $account }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "jraft.serviceAccount" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.labels" . }}
  annotations: {{ $account.annotations | default dict | toJson }}
{{- end }}
{{- if ((.Values.backup).serviceAccount).create }}
---
# This account has no permissions in Kubernetes. It exists for a cloud identity that the members must not have.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "jraft.backupAccount" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.backupLabels" . }}
  annotations: {{ .Values.backup.serviceAccount.annotations | default dict | toJson }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.labels" . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "jraft.serviceAccount" . | quote }}, namespace: {{ .Release.Namespace | quote }}}
