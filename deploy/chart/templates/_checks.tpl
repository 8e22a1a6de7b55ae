{{- /* Refuses the changes that the pods could not make safe. */}}
{{- define "jraft.check" -}}
{{- $name := include "jraft.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $voters := int .Values.voters }}
{{- if not .Values.image }}
  {{- fail "name your program's image in a file of values, and pass that file with -f. To get the values of an installed release, run helm get values RELEASE -o yaml" }}
{{- end }}
{{- include "jraft.checkName" . }}
{{- include "jraft.checkTrust" . }}
{{- include "jraft.checkNodes" . }}
{{- include "jraft.checkSharing" . }}
{{- if lt $replicas $voters }}
  {{- fail (printf "replicas is %d, and must be at least voters, which is %d" $replicas $voters) }}
{{- end }}
{{- range .Values.args }}
  {{- if regexMatch "^--?(id|cluster|addr|listen|http|dir|tls|plain-http|seeds|seed-name|voters)(=|$)" . }}
    {{- fail (printf "args has %s, which the chart sets itself" .) }}
  {{- end }}
{{- end }}
{{- /* A cluster answers with a list, even if that is empty. */}}
{{- if not (or (and .Values.tlsSecret .Values.passwordSecret) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "")) }}
  {{- fail "the chart can't see the cluster, as under helm template or Argo CD, so each rendering would replace the authority and the password: set tlsSecret and passwordSecret. For a preview, use --dry-run=server" }}
{{- end }}
{{- $before := dig "data" dict (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-bootstrap")) }}
{{- if lt $voters (int $before.voters) }}
  {{- fail (printf "voters is %d, but the groups have %s, and can't lose any" $voters $before.voters) }}
{{- end }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $running := int (dig "spec" "replicas" 0 $set) }}
{{- if and (not $set) (or $before.ticket $before.withheld) (eq (include "jraft.volumes" .) "0") }}
  {{- fail (printf "an earlier installation had a group, and its volumes are gone. Bring them back, or begin with an empty group: kubectl delete configmap --namespace %s %s-bootstrap" .Release.Namespace $name) }}
{{- end }}
{{- if and (not $running) (lt $replicas (int $before.replicas)) }}
  {{- fail (printf "the data is on the volumes of %s pods, and only running pods hand theirs over: start with replicas=%s, and scale down then" $before.replicas $before.replicas) }}
{{- end }}
{{- $down := list }}
{{- range untilStep $replicas $running 1 }}
  {{- $pod := printf "%s-%d" $name . }}
  {{- $runs := false }}
  {{- range dig "status" "containerStatuses" list (lookup "v1" "Pod" $.Release.Namespace $pod) }}
    {{- $runs = or $runs (and (eq .name "service") .started) }}
  {{- end }}
  {{- $claim := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (print "data-" $pod) }}
  {{- if and (not $runs) (eq (dig "status" "phase" "" $claim) "Bound") }}
    {{- $down = append $down $pod }}
  {{- end }}
{{- end }}
{{- if gt (mul 2 (len $down)) $voters }}
  {{- fail (printf "%s don't run, so they can't hand over, and they may have a group's majority: mend them first. If raftctl members shows that they have nothing, use kubectl scale, and then repeat this command" (join " and " $down)) }}
{{- end }}
{{- $storage := dig "metadata" "annotations" "jraft/storage" "" $set }}
{{- if and $storage (ne $storage (include "jraft.storage" .)) }}
  {{- fail (printf "the StatefulSet has the storage %s, which Kubernetes does not let change. Delete it without its pods, and repeat this command: kubectl delete statefulset --namespace %s %s --cascade=orphan. Only new volumes get the new values; enlarge the others with kubectl edit pvc" $storage .Release.Namespace $name) }}
{{- end }}
{{- end }}

{{- /*
Refuses a rollout while a pod's node is unreachable. Kubernetes would delete a healthy pod, which could wait for the
unreachable pod only until its grace period ends. If no pod is ready, there is no quorum to protect.

The check reads only pods, because the installer may lack the permission to read nodes. When a node falls silent,
Kubernetes marks its pods as unready although their containers still count as ready, and later marks them for eviction.
*/}}
{{- define "jraft.checkNodes" -}}
{{- $name := include "jraft.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if ne (dig "metadata" "annotations" "jraft/pod" "" $set) (include "jraft.podHash" .) }}
  {{- $serves := false }}
  {{- $lost := dict }}
  {{- range until (int (max (dig "spec" "replicas" 0 $set) (dig "status" "replicas" 0 $set))) }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) }}
    {{- $holds := dict }}
    {{- $reasons := list }}
    {{- range dig "status" "conditions" list $pod }}
      {{- $_ := set $holds .type (eq .status "True") }}
      {{- $reasons = append $reasons (.reason | default "") }}
    {{- end }}
    {{- $stale := and $holds.ContainersReady (not (has "ReadinessGatesNotReady" $reasons)) }}
    {{- if $holds.Ready }}
      {{- $serves = true }}
    {{- else if or $stale (has "DeletionByTaintManager" $reasons) }}
      {{- $lost = $pod }}
    {{- end }}
  {{- end }}
  {{- if and $serves $lost }}
    {{- fail (printf "%s is on the node %s, which is unreachable, so a rollout would stop a pod that the quorum may need. Bring the node back, or switch it off and release its pods: kubectl taint node %[2]s node.kubernetes.io/out-of-service=nodeshutdown:NoExecute. Repeat this command when %[1]s is ready" $lost.metadata.name $lost.spec.nodeName) }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* Refuses onePodPerNode while two pods share a node. The rollout would stall at a pod that can't be scheduled again. */}}
{{- define "jraft.checkSharing" -}}
{{- if ne (toString .Values.onePodPerNode) "false" }}
  {{- $name := include "jraft.name" . }}
  {{- $podOn := dict }}
  {{- range until (int .Values.replicas) }}
    {{- $pod := printf "%s-%d" $name . }}
    {{- with dig "spec" "nodeName" "" (lookup "v1" "Pod" $.Release.Namespace $pod) }}
      {{- if hasKey $podOn . }}
        {{- fail (printf "%s and %s share the node %s, and would fail together. To accept that, set onePodPerNode: false. Otherwise move %[2]s first: cordon the node, and delete that pod, and its volume if that is local" (get $podOn .) $pod .) }}
      {{- end }}
      {{- $_ := set $podOn . $pod }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* Refuses a name that two subcharts share, or that would leave the release's volumes behind. */}}
{{- define "jraft.checkName" -}}
{{- $name := include "jraft.name" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) }}
  {{- fail "the release's name, or fullnameOverride, must begin with a letter, and have at most 52 letters, digits and hyphens" }}
{{- end }}
{{- /* Subcharts share no writable object but .Release, so each records its name there. */}}
{{- with get .Release (print "jraft/" $name) }}
  {{- fail (printf "the subcharts %s and %s both name their objects %s: give one of them a fullnameOverride" . $.Chart.Name $name) }}
{{- end }}
{{- $_ := set .Release (print "jraft/" $name) .Chart.Name }}
{{- range dig "items" list (lookup "apps/v1" "StatefulSet" .Release.Namespace "") }}
  {{- $notes := dig "metadata" "annotations" dict . }}
  {{- $own := and (hasKey $notes "jraft/storage") (eq (get $notes "meta.helm.sh/release-name") $.Release.Name) (eq (dig "jraft/chart" "jraft" $notes) $.Chart.Name) }}
  {{- if and $own (ne .metadata.name $name) }}
    {{- fail (printf "the data belongs to the StatefulSet %s, and %s would begin with an empty group: set fullnameOverride to %s" .metadata.name $name .metadata.name) }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* Prints "true" if the files ca.crt of two Secrets have a certificate in common. The argument is a list of the namespace and the two names. */}}
{{- define "jraft.shareAuthority" -}}
{{- $files := list }}
{{- range rest . }}
  {{- $files = append $files (dig "data" "ca.crt" "" (lookup "v1" "Secret" (first $) .) | b64dec | nospace) }}
{{- end }}
{{- $shared := eq (index . 1) (index . 2) }}
{{- range regexFindAll "-BEGINCERTIFICATE-+[^-]+" (first $files) -1 }}
  {{- $shared = or $shared (contains . (last $files)) }}
{{- end }}
{{- if $shared }}true{{ end }}
{{- end }}

{{- /* Refuses Secrets with which a new pod and a ready pod would reject each other's certificates. */}}
{{- define "jraft.checkTrust" -}}
{{- $namespace := .Release.Namespace }}
{{- $tls := include "jraft.tlsSecret" . }}
{{- $ca := include "jraft.caSecret" . }}
{{- range until (int .Values.replicas) }}
  {{- $pod := lookup "v1" "Pod" $namespace (printf "%s-%d" (include "jraft.name" $) .) }}
  {{- $ready := false }}
  {{- range dig "status" "containerStatuses" list $pod }}
    {{- $ready = or $ready (and (eq .name "service") .ready) }}
  {{- end }}
  {{- range dig "spec" "volumes" list $pod }}
    {{- if and $ready (eq .name "tls") }}
      {{- $podTLS := or (.secret).secretName (first .projected.sources).secret.name }}
      {{- $podCA := or (.secret).secretName (last .projected.sources).secret.name }}
      {{- $unchanged := and (eq $tls $podTLS) (eq $ca $podCA) }}
      {{- if not (or $unchanged (and (include "jraft.shareAuthority" (list $namespace $tls $podCA)) (include "jraft.shareAuthority" (list $namespace $podTLS $ca)))) }}
        {{- fail (printf "%s and a new pod would not trust each other: it has the certificate of the Secret %s and trusts %s, while a new pod would have %s and trust %s. Check that these Secrets exist. To change the authority, first set caSecret to a Secret with both authorities, and wait for that rollout; then change tlsSecret" $pod.metadata.name $podTLS $podCA $tls $ca) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
