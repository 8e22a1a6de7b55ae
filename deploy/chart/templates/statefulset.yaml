{{- include "jraft.check" . }}
{{- $name := include "jraft.name" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "jraft.labels" . }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.labels" . }}
  annotations:
    jraft/storage: {{ include "jraft.storage" . | quote }}
    jraft/chart: {{ .Chart.Name | quote }}
    jraft/pod: {{ include "jraft.podHash" . | quote }}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ .Values.replicas }}
  # No pod is ready before a majority runs. Under this policy a rolling update may tell a pod to stop
  # while another is down, so the pods wait for each other.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "jraft.labels" . }}
  template:
    {{- include "jraft.memberPod" . | nindent 4 }}
  # Volumes are kept when their pods go: one that has not finished its handover still has data.
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
