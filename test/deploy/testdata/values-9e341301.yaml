# The image of your program, as deploy/Dockerfile builds it. Required.
image: ""
imagePullSecrets: []

# The number of pods. Change it at any time, but keep it at or above voters.
replicas: 3
# The number of voters of each group: 3 tolerate the loss of one pod, and 5 the loss of two.
# It can be raised later, but not lowered, and not by helm rollback either.
voters: 3

# More flags, such as --verify=1h, and more variables.
args: []
env: []

# Each pod's volume. If you change these later, the chart says what else to do.
storage:
  size: 10Gi
  className: "" # the cluster's default

resources:
  requests: {cpu: 100m, memory: 128Mi}

# For how long a pod that is told to stop may wait for the others, or hand over its replicas.
terminationGracePeriodSeconds: 1800

# An existing Secret with tls.crt, tls.key and ca.crt, such as cert-manager writes. The certificate
# needs the usages server and client, and the name *.RELEASE-members.NAMESPACE.svc.
# Without it, the chart makes an authority, and signs a certificate at each upgrade.
tlsSecret: ""
# An existing Secret whose key "password" guards the routes below /raft/. For monitoring.scrape it also
# needs the key "metrics", a password that opens only /raft/metrics. Without it, the chart makes one.
passwordSecret: ""

# These need the Prometheus Operator, and a program that sets Config.Metrics.
monitoring:
  scrape: false # a PodMonitor
  alerts: false # a PrometheusRule. It covers all releases, so one is enough
  labels: {} # by which your Prometheus selects them

podAnnotations: {}
nodeSelector: {}
tolerations: []
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
