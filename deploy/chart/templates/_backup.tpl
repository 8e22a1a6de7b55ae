{{- /*
These labels differ from the members', so that no Service selects a job, and deleting the members' volumes by label
spares the backups. That also holds for the members of a release called NAME-backup, because no name has a dot.
*/}}
{{- define "jraft.backupLabels" -}}
{app.kubernetes.io/name: jraft-backup, app.kubernetes.io/instance: {{ include "jraft.name" . }}.backup}
{{- end }}

{{- /* The template of a pod with the volume of the backups. It ends inside the spec, where the caller adds the containers. */}}
{{- define "jraft.backupPod" -}}
metadata:
  labels: {{ merge (include "jraft.backupLabels" . | fromYaml) (.Values.podLabels | default dict) | toJson }}
  annotations: {{ toJson .Values.podAnnotations }}
spec:
  serviceAccountName: {{ include "jraft.backupAccount" . | quote }}
  {{- include "jraft.podSettings" . | nindent 2 }}
  automountServiceAccountToken: false
  restartPolicy: Never
  volumes:
    - name: backups
      persistentVolumeClaim: {claimName: {{ .Values.backup.storage.existingClaim | default (print (include "jraft.name" .) "-backup") | quote }}}
    - {name: tls, secret: {secretName: {{ include "jraft.caSecret" . }}, items: [{key: ca.crt, path: ca.crt}]}}
    - {name: tmp, emptyDir: {}}
    {{- range .Values.volumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}

{{- /* A container of that pod which runs raftctl. The caller adds the name and the arguments. */}}
{{- define "jraft.backupContainer" -}}
{{- $addresses := list }}
{{- range until (int .Values.voters) }}
  {{- $addresses = append $addresses (printf "https://%s-%d.%s:8080/raft" (include "jraft.name" $) . (include "jraft.domain" $)) }}
{{- end }}
{{- include "jraft.containerSettings" . }}
command: [raftctl]
env:
  - name: RAFTCTL_PASSWORD
    valueFrom: {secretKeyRef: {name: {{ include "jraft.passwordSecret" . }}, key: password}}
  - {name: RAFTCTL_HEADER, value: "Authorization: Bearer $(RAFTCTL_PASSWORD)"}
  - {name: RAFTCTL_ADDR, value: {{ join "," $addresses | quote }}}
  - {name: RAFTCTL_CA, value: /secrets/tls/ca.crt}
  {{- if .Values.backup.rclone.destination }}
  - {name: RAFTCTL_DEFER_FAILURE, value: /tmp/backup-failure}
  {{- end }}
  {{- range .Values.env }}
  - {{ toJson . }}
  {{- end }}
resources: {{ .Values.backup.resources | default .Values.resources | toJson }}
volumeMounts:
  - {name: backups, mountPath: /backups}
  - {name: tls, mountPath: /secrets/tls}
  - {name: tmp, mountPath: /tmp}
  {{- include "jraft.backupMounts" . | nindent 2 }}
{{- end }}

{{- /* The value volumeMounts, without the mounts of volumes that only the members have. */}}
{{- define "jraft.backupMounts" -}}
{{- range .Values.volumeMounts }}
{{- if not (has .name (list "data" "password")) }}
- {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The pod in which an operator restores a backup. Without arguments, raftctl prints its help and succeeds. */}}
{{- define "jraft.restorePod" -}}
{{ include "jraft.backupPod" . }}
  containers:
    - name: {{ include "jraft.name" . }}-restore
      {{- include "jraft.backupContainer" . | nindent 6 }}
{{- end }}
