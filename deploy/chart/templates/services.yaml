# For clients. It leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "jraft.labels" . }}
spec:
  selector: {{ include "jraft.labels" . }}
  ports:
    - {name: https, port: 443, targetPort: https}
---
# Gives each pod a name. Members have to find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
  labels: {{ include "jraft.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "jraft.labels" . }}
  ports:
    - {name: raft, port: 7000, targetPort: raft}
