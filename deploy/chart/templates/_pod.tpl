{{- /* The template of the members' pods. Every change of it starts a rollout. */}}
{{- define "jraft.memberPod" -}}
{{- $name := include "jraft.name" . }}
{{- $domain := include "jraft.domain" . }}
{{- $seeds := list }}
{{- range until (int .Values.voters) }}
  {{- $seeds = append $seeds (printf "%s-%d.%s:7000" $name . $domain) }}
{{- end -}}
metadata:
  labels: {{ merge (include "jraft.labels" . | fromYaml) (.Values.podLabels | default dict) | toJson }}
  annotations: {{ toJson .Values.podAnnotations }}
spec:
  serviceAccountName: {{ include "jraft.serviceAccount" . | quote }}
  {{- include "jraft.podSettings" . | nindent 2 }}
  terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
  {{- with include "jraft.affinity" . }}
  affinity: {{ . }}
  {{- end }}
  topologySpreadConstraints:
    {{- range .Values.topologySpreadConstraints }}
    - {{ toJson (ternary . (merge (dict "labelSelector" (dict "matchLabels" (include "jraft.labels" $ | fromYaml))) .) (hasKey . "labelSelector")) }}
    {{- else }}
    {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
    - topologyKey: {{ . }}
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{ include "jraft.labels" $ }}
    {{- end }}
    {{- end }}
  {{- with .Values.initContainers }}
  initContainers: {{ toJson . }}
  {{- end }}
  containers:
    - name: service
      {{- include "jraft.containerSettings" . | nindent 6 }}
      args:
        - --id=$(POD_NAME)
        - --cluster={{ $name }}
        - --addr=$(POD_NAME).{{ $domain }}:7000
        - --listen=:7000
        - --http=:8080
        - --dir=/data/raft
        - --tls=/secrets/tls
        - --seeds={{ join "," $seeds }}
        - --voters={{ .Values.voters }}
        - --label=zone=$(POD_ZONE)
        - --drain=7s # longer than the readiness probe needs to fail
        {{- with .Values.typedState }}
        - --typed-state={{ . }}
        {{- end }}
        {{- with .Values.typedArchiveAge }}
        - --typed-archive-age={{ . }}
        {{- end }}
        {{- range .Values.args }}
        - {{ quote . }}
        {{- end }}
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - name: POD_ZONE # empty unless Kubernetes copies the node's label to the pod
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
        - {name: JRAFT_STATEFULSET, value: "true"}
        - {name: JRAFT_PASSWORD_FILE, value: /secrets/password/password}
        {{- if or .Values.monitoring.scrape (not .Values.passwordSecret) }}
        - {name: JRAFT_METRICS_PASSWORD_FILE, value: /secrets/password/metrics}
        {{- end }}
        # For: kubectl exec POD -- raftctl
        - name: RAFTCTL_PASSWORD
          valueFrom: {secretKeyRef: {name: {{ include "jraft.passwordSecret" . }}, key: password}}
        - {name: RAFTCTL_HEADER, value: "Authorization: Bearer $(RAFTCTL_PASSWORD)"}
        - name: RAFTCTL_ADDR # after a restart, DNS caches have the pod's old address for a while
          value: https://{{ if .Values.tlsSecret }}$(POD_NAME).{{ $domain }}{{ else }}localhost{{ end }}:8080/raft
        - {name: RAFTCTL_CA, value: /secrets/tls/ca.crt}
        {{- range .Values.env }}
        - {{ toJson . }}
        {{- end }}
      ports:
        - {name: raft, containerPort: 7000}
        - {name: https, containerPort: 8080}
      livenessProbe: # it passes from the first moment, also while a large state is loaded
        httpGet: {path: /raft/healthz, port: https, scheme: HTTPS}
        timeoutSeconds: 5
        failureThreshold: 6
        # A frozen process ignores SIGTERM. With the pod's own grace period, its restart would take half an hour.
        terminationGracePeriodSeconds: 20
      readinessProbe:
        httpGet: {path: /raft/readyz, port: https, scheme: HTTPS}
        periodSeconds: 2
        timeoutSeconds: 3
        failureThreshold: 2
      resources: {{ toJson .Values.resources }}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tls, mountPath: /secrets/tls}
        - {name: password, mountPath: /secrets/password}
        - {name: tmp, mountPath: /tmp}
        {{- range .Values.volumeMounts }}
        - {{ toJson . }}
        {{- end }}
  volumes:
    {{- if .Values.caSecret }}
    - name: tls
      projected:
        sources:
          - secret: {name: {{ include "jraft.tlsSecret" . }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}
          - secret: {name: {{ .Values.caSecret }}, items: [{key: ca.crt, path: ca.crt}]}
    {{- else }}
    - {name: tls, secret: {secretName: {{ include "jraft.tlsSecret" . }}}}
    {{- end }}
    - {name: password, secret: {secretName: {{ include "jraft.passwordSecret" . }}}}
    - {name: tmp, emptyDir: {}}
    {{- range .Values.volumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}

{{- define "jraft.podHash" -}}
{{ include "jraft.memberPod" . | fromYaml | toJson | sha256sum }}
{{- end }}
