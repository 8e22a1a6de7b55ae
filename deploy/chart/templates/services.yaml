{{- $name := include "jraft.name" . }}
{{- $service := .Values.service | default dict -}}
# For clients. It leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (include "jraft.labels" . | fromYaml) ($service.labels | default dict) | toJson }}
  annotations: {{ $service.annotations | default dict | toJson }}
spec:
  {{- range $key, $value := pick $service "type" "loadBalancerClass" "loadBalancerSourceRanges" "externalTrafficPolicy" }}
  {{- if $value }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  selector: {{ include "jraft.labels" . }}
  ports:
    - {name: https, port: {{ $service.port | default 443 }}, targetPort: https}
---
# Gives each pod a name. Members have to find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-members
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "jraft.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "jraft.labels" . }}
  ports:
    - {name: raft, port: 7000, targetPort: raft, appProtocol: tcp}
    - {name: https, port: 8080, targetPort: https}
