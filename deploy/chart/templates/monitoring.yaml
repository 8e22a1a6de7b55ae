{{- $name := include "jraft.name" . -}}
{{- $labels := merge (include "jraft.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.scrape }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{ include "jraft.labels" . }}
  podMetricsEndpoints:
    - port: https
      scheme: https
      path: /raft/metrics
      authorization:
        credentials: {name: {{ include "jraft.passwordSecret" . }}, key: metrics}
      tlsConfig:
        serverName: {{ $name }}-0.{{ include "jraft.domain" . }}
        ca:
          secret: {name: {{ include "jraft.caSecret" . }}, key: ca.crt}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ toJson $labels }}
spec:
  {{- .Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
