# The image of your program, as deploy/Dockerfile builds it. Required.
image: ""
imagePullPolicy: ""
imagePullSecrets: []

# The name of the StatefulSet and the Service, called NAME below. The default is the release's name. It can't be changed later.
# In a parent chart, give each alias its own name. The chart accepts the value enabled, for the parent's condition.
fullnameOverride: ""

# The number of pods. Change it at any time, but keep it at or above voters.
replicas: 3
# The number of voters of each group: 3 tolerate the loss of one pod, and 5 the loss of two.
# It can be raised later, but not lowered, and not by helm rollback either.
voters: 3
# Never put two pods on one node, where they would fail together. Turn this off only to try the chart on fewer nodes than pods.
onePodPerNode: true

# Where the pods keep the state: memory, or disk for their volumes. By default the program decides. A program that
# doesn't set Config.Node.State refuses disk. One from before release 9 refuses both.
# Before a move to disk, raise the memory in resources. A pod is not ready while it moves its state or builds an index. If that
# may take longer than terminationGracePeriodSeconds, raise that value in an earlier rollout, because the next pod waits no longer.
# With more pods than voters, also keep --dead-after above that time.
# With a state on disk, inspect and the backup job load a backup into /tmp, on the node's disk. To use a volume instead, mount it
# with volumeMounts, and name it as TMPDIR in env.
typedState: ""
# How long deleted data may stay on the volumes, such as 30d, or "off" in quotes for no archive of the log. By default the
# archive keeps 35 days, and other files have no limit. A program from before release 11 refuses this value.
typedArchiveAge: ""

# More flags, such as --verify=1h, and more variables.
args: []
env: []
envFrom: []

# Each pod's volume. If you change these later, the chart says what else to do.
storage:
  size: 10Gi
  className: "" # the cluster's default

# A pod with its state on disk needs more memory than this: at least twice its cache, plus 400 MB.
resources:
  requests: {cpu: 100m, memory: 128Mi}

# For how long a pod that is told to stop may wait for the others, or hand over its replicas. Pods that are deleted together
# stop one at a time. An unready pod waits too, because the others may need its vote, unless no pod is ready for 20 seconds.
# A cluster hands over four replicas at a time, so raise this value before you shrink a cluster by thousands of replicas.
terminationGracePeriodSeconds: 1800

# An existing Secret with tls.crt, tls.key and ca.crt, such as cert-manager writes. The certificate
# needs the usages server and client, and the name *.NAME-members.NAMESPACE.svc. Add the names that
# clients use, such as NAME and NAME.NAMESPACE.svc.
# raftctl in a pod then finds the pod through DNS, whose cache may have the old address for half a minute after a restart.
# Without it, the chart makes an authority, and signs a certificate at each upgrade.
tlsSecret: ""
# An existing Secret whose ca.crt the pods trust instead of the one in tlsSecret. You need it to change the authority.
caSecret: ""
# An existing Secret whose key "password" guards the routes below /raft/. For monitoring.scrape it also
# needs the key "metrics", a password that opens only /raft/metrics. Without it, the chart makes one.
passwordSecret: ""

backup:
  # When to take a backup, in the syntax of a CronJob, such as "0 * * * *". Without a schedule, none is taken.
  schedule: ""
  # The number of backups that stay on the volume.
  keep: 24
  # Checksums are always verified. With this setting, your program must also be able to load each backup.
  # The program then gets env and envFrom, but not args.
  verifyWithProgram: true
  # A job that takes longer is stopped, so that the next one can begin.
  timeoutSeconds: 3600
  # The default is the resources of a member, because the verification loads the state.
  resources: {}
  # The volume needs room for three more backups than it keeps. It is created once, and outlives the release.
  # To enlarge it, use kubectl edit pvc.
  storage:
    size: 10Gi
    className: ""
    # The name of a PersistentVolumeClaim to use instead.
    existingClaim: ""
  rclone:
    # Where rclone copies the backups, such as store:bucket/queue. It deletes nothing there.
    # A failed copy fails the job, and the next job catches up.
    destination: ""
    # An existing Secret with rclone's environment variables, such as RCLONE_CONFIG_STORE_TYPE.
    envSecret: ""
    image: rclone/rclone:1.71
  # The jobs get the admin password. By default, they have the members' account, without its token. If the bucket needs a cloud
  # identity, such as the annotation eks.amazonaws.com/role-arn, give them their own, so that the members can't reach the bucket.
  serviceAccount:
    create: false
    # With create, the default is NAME-backup.
    name: ""
    annotations: {}

# These need the Prometheus Operator, and a program that sets Config.Metrics.
monitoring:
  scrape: false # a PodMonitor
  alerts: false # a PrometheusRule. It covers all releases, so one is enough
  labels: {} # by which your Prometheus selects them

# The Service for clients.
service:
  # The default is ClusterIP.
  type: ""
  port: 443
  labels: {}
  annotations: {}
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  externalTrafficPolicy: ""

# The pods need this account's token to reach the API server. They may read and delete each other, read their StatefulSet and
# namespace, and change the ConfigMap NAME-bootstrap. They can read no Secret through the API. Without the API server they go on
# serving, but wait only 15 seconds before they stop.
serviceAccount:
  create: true
  # The default is NAME.
  name: ""
  annotations: {}
  # Whether the pods may read all pods of the namespace, which programs before release 9 need. By default, a new
  # installation may not, an upgrade keeps the permission, and helm template grants it.
  # listPods: false

# The next three values apply only to the members' pods.
affinity: {}
# By default, the pods prefer different zones and nodes. A constraint without a labelSelector selects the members.
topologySpreadConstraints: []
# For a sidecar, add a container with restartPolicy: Always. Kubernetes stops it after the member.
initContainers: []

# The remaining values also apply to the pods that take and restore backups.
podLabels: {}
podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
volumes: []
volumeMounts: []
# Overrides for the containers, which by default have no capabilities and a read-only root file system.
securityContext: {}
# On OpenShift, the chart leaves out the ids that are 65532, and the namespace's own ids apply.
# With helm template, add --api-versions security.openshift.io/v1 for that.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
