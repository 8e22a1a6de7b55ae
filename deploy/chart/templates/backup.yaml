{{- if (.Values.backup).schedule }}
{{- $name := include "jraft.name" . }}
{{- $backup := .Values.backup }}
{{- if not (and $backup.keep $backup.storage $backup.rclone) }}
  {{- fail "the defaults of backup are missing: pass a file of values with -f, instead of --reuse-values" }}
{{- end }}
{{- $restorePod := include "jraft.restorePod" . | fromYaml | toJson }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  # The name of a CronJob may have 52 characters.
  name: {{ trunc 45 $name }}-backup
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.backupLabels" . }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      labels: {{ include "jraft.backupLabels" . }}
    spec:
      {{- with $backup.timeoutSeconds }}
      activeDeadlineSeconds: {{ int . }}
      {{- end }}
      backoffLimit: 2
      {{- if $backup.rclone.destination }}
      # Another attempt would take another backup, and rotate out a file that may have no copy yet.
      podFailurePolicy:
        rules:
          - {action: FailJob, onExitCodes: {containerName: copy, operator: NotIn, values: [0]}}
      {{- end }}
      template:
        {{- include "jraft.backupPod" . | nindent 8 }}
          {{ if $backup.rclone.destination }}initContainers{{ else }}containers{{ end }}:
            - name: backup
              {{- include "jraft.backupContainer" . | nindent 14 }}
              args:
                - backup
                - /backups
                - --keep={{ int $backup.keep }}
                {{- if $backup.verifyWithProgram }}
                - --verify-with=/bin/service
                {{- end }}
          {{- if $backup.rclone.destination }}
            - name: copy
              image: {{ quote $backup.rclone.image }}
              command: [rclone, copy, /backups, {{ quote $backup.rclone.destination }}, "--include=/*.backup*", --immutable, --verbose]
              env:
                - {name: HOME, value: /tmp}
              {{- with $backup.rclone.envSecret }}
              envFrom:
                - secretRef: {name: {{ quote . }}}
              {{- end }}
              resources: {{ $backup.resources | default .Values.resources | toJson }}
              securityContext: {{ include "jraft.securityContext" . }}
              volumeMounts:
                - {name: backups, mountPath: /backups, readOnly: true}
                - {name: tmp, mountPath: /tmp}
                {{- include "jraft.backupMounts" . | nindent 16 }}
          containers:
            # A backup that lacks a group, or that the program has rejected, is copied too. Only then does the job fail.
            - name: result
              {{- include "jraft.backupContainer" . | nindent 14 }}
              args: [--version]
          {{- end }}
---
# The manual passes this pod to kubectl run. A restore is no value of the chart, because a rollback could repeat it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-restore
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.backupLabels" . }}
data:
  pod: {{ quote $restorePod }}
{{- if not (or $backup.storage.existingClaim (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (print $name "-backup"))) }}
{{- $seesCluster := lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}-backup
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.backupLabels" . }}
  annotations:
    helm.sh/resource-policy: keep
    {{- if $seesCluster }}
    # A hook creates the claim once, outside the release, because a rollback fails if it has to change a claim.
    # The default policy of a hook would delete an existing claim first.
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: hook-failed
    {{- else }}
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    {{- end }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $backup.storage.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: {storage: {{ $backup.storage.size }}}
{{- if not $seesCluster }}
---
# Most storage classes bind a claim only when a pod mounts it. Without this job, a tool such as Argo CD
# would wait until the first backup. A job's pod can't be changed, so the job's name has a hash of the pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-bind-{{ sha256sum $restorePod | trunc 5 }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.backupLabels" . }}
spec:
  template: {{ $restorePod }}
{{- end }}
{{- end }}
{{- end }}
