# Clients use this service. It sends them only to members that are ready.
apiVersion: v1
kind: Service
metadata: {name: kv}
spec:
  selector: {app: kv}
  ports: [{port: 80, targetPort: http}]
---
# Gives each member a name. Members have to find each other before they are ready.
apiVersion: v1
kind: Service
metadata: {name: kv-members}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: kv}
  ports: [{port: 7000, targetPort: raft}]
---
# Without TLS, whoever reaches the port of the members can act as one. So only members may.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: kv}
spec:
  podSelector: {matchLabels: {app: kv}}
  policyTypes: [Ingress]
  ingress:
  - ports: [{port: http}]
  - ports: [{port: raft}]
    from: [{podSelector: {matchLabels: {app: kv}}}]
---
# When nodes are drained, one member goes at a time: a majority has to run.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: kv}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: kv}}
---
# Members with empty volumes wait for the group, and never found a second one. Found the first with
# raftctl bootstrap (see README.md). A ConfigMap kv-first-start with BOOTSTRAP=true overrides this.
apiVersion: v1
kind: ConfigMap
metadata: {name: kv}
data: {BOOTSTRAP: "false"}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kv}
spec:
  serviceName: kv-members
  replicas: 3 # or more: pods join by themselves, and are removed when they are gone
  podManagementPolicy: Parallel # the first member is ready only when a majority runs
  # With Parallel, a rolling update stops a pod although another one is down. Use rollout.sh.
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {app: kv}}
  template:
    metadata: {labels: {app: kv}}
    spec:
      terminationGracePeriodSeconds: 40 # more than --drain and what follows
      topologySpreadConstraints: # a node that fails should take one member with it
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: {matchLabels: {app: kv}}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: kv
        image: kv:1 # yours
        args:
        - member
        - --id=$(POD_NAME)
        - --addr=$(POD_NAME).kv-members:7000
        # The seeds never change. Two of them must agree to found the group, so only one is founded.
        - --seeds=kv-0.kv-members:7000,kv-1.kv-members:7000,kv-2.kv-members:7000
        - --expect=3
        - --admit=kv-* # of those that the NetworkPolicy, or TLS, lets through
        - --voters=5 # three until there are five pods; further pods are learners
        - --label=rank=$(POD_INDEX) # votes go to the pods that scaling down takes last
        - --dead-after=5m
        - --verify=1h
        - --bootstrap=$(BOOTSTRAP)
        - --listen=:7000
        - --http=:8080
        - --dir=/data/kv
        - --drain=10s # until all nodes know that this member gets no more requests
        - --plain-http
        - --plain-raft # the NetworkPolicy keeps others out
        # - --tls=/tls # in place of --plain-raft, with the two other lines with "tls"
        envFrom: # the last one wins
        - configMapRef: {name: kv}
        - configMapRef: {name: kv-first-start, optional: true}
        env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - name: POD_INDEX # Kubernetes 1.28 or later
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
        - {name: KV_PASSWORD, valueFrom: {secretKeyRef: {name: kv, key: password, optional: true}}}
        ports:
        - {name: raft, containerPort: 7000}
        - {name: http, containerPort: 8080}
        startupProbe: # a large snapshot takes a while to restore
          httpGet: {path: /raft/healthz, port: http}
          periodSeconds: 2
          failureThreshold: 300
        livenessProbe: {httpGet: {path: /raft/healthz, port: http}}
        readinessProbe:
          httpGet: {path: /raft/readyz, port: http}
          periodSeconds: 2
        resources: {requests: {cpu: 500m, memory: 512Mi}}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /data}
        # - {name: tls, mountPath: /tls}
      # volumes: [{name: tls, secret: {secretName: kv-tls}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 10Gi}}
