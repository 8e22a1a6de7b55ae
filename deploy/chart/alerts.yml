# Rules for Prometheus. The limits suit a group with the default options: adapt them to yours.
# The labels cluster, namespace, job, raft_cluster and group tell groups apart. If yours differ only
# in another label, add it to each "by": otherwise a healthy group hides a broken one.
groups:
  - name: jraft
    rules:
      # Members that follow a leader are left out: during an upgrade, only some have raft_cluster.
      - alert: RaftNoLeader
        expr: |
          sum by (cluster, namespace, job, raft_cluster, group) (jraft_leader) == 0
          unless
          max by (cluster, namespace, job, raft_cluster, group) (
            jraft_no_leader_seconds == 0 unless ignoring (problem) jraft_problem{problem="failed"} == 1
          )
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.group }} has no leader, and accepts no commands.
          description: Start members until a majority of the voters runs.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftnoleader

      - alert: RaftCannotCommit
        expr: max by (cluster, namespace, job, raft_cluster, group) (jraft_can_commit) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.group }} has a leader, but commits no commands.
          description: Run "raftctl members". It names the disks or connections that are in the way.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftcannotcommit

      # The second part is for leaders of a release without jraft_finding.
      - alert: RaftMemberDown
        expr: |
          max by (cluster, namespace, job, raft_cluster, group, follower) (label_replace(
            jraft_finding{kind=~"failed|silent|unreachable|stalled|behind|no-vote|lacks-state|no-listener|hung|wrong-kind"},
            "follower", "$1", "member", "(.*)"
          ))
          or
          max by (cluster, namespace, job, raft_cluster, group, follower) (
            (jraft_follower_silence_seconds > 10 or jraft_follower_lag_entries > 100000)
            unless ignoring (follower) jraft_healthy
          )
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.follower }} of {{ $labels.group }} is down, stalled or behind.
          description: Run "raftctl members" for the cause. One more failure may stop the group.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftmemberdown

      - alert: RaftWitnessFillsUp
        expr: max by (cluster, namespace, job, raft_cluster, group) (jraft_finding{kind=~"witness-high|witness-full"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The witness of group {{ $labels.group }} has used a quarter of its limit, or more.
          description: At the limit, writes fail. Run "raftctl members" to see which full voter is missing, and start or replace it.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftwitnessfillsup

      - alert: RaftStateDiverged
        expr: max by (cluster, namespace, job, raft_cluster, group, member) (jraft_finding{kind="diverged"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Members of group {{ $labels.group }} have different states after the same commands.
          description: Run "raftctl verify" to see which. Rebuild a member that has diverged, and keep its data.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftstatediverged

      - alert: RaftClock
        expr: max by (cluster, namespace, job, raft_cluster, group, member, kind) (jraft_finding{kind=~"clock|time-ahead"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A clock in group {{ $labels.group }} is wrong, or was ahead.
          description: Run "raftctl members" to see which and by how much. Synchronize the clocks.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftclock

      - alert: RaftIdempotencyKeys
        expr: max by (cluster, namespace, job, raft_cluster, group) (jraft_finding{kind=~"keys-high|keys-full"})
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The table of idempotency keys of group {{ $labels.group }} is full, or nearly so.
          description: While it is full, writes with new keys fail. Raise the number in typed.KeyLimits, or shorten the time.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftidempotencykeys

      # The second part keeps the alert firing through pauses of the load, and through a change of leader.
      # The busiest command is no label, because each change of a label would begin a new alert.
      - alert: RaftOverloaded
        expr: |
          max by (cluster, namespace, job, raft_cluster, group) (
            jraft_finding{kind="overloaded"}
            or
            max_over_time(jraft_finding{kind="overloaded"}[5m])
            and on (cluster, namespace, job, raft_cluster, group) ALERTS{alertname="RaftOverloaded", alertstate="firing"}
          )
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            Group {{ $labels.group }} is overloaded
            {{- range printf "topk(1, rate(jraft_command_seconds_total{cluster=%q, namespace=%q, job=%q, raft_cluster=%q, group=%q}[5m]))"
            $labels.cluster $labels.namespace $labels.job $labels.raft_cluster $labels.group | query -}}
            , and the command {{ .Labels.command }} takes the most time{{ end }}.
          description: The group refuses the writes that it can't serve in time. Send fewer commands, or make them faster.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftoverloaded

      - alert: RaftSlowMember
        expr: max by (cluster, namespace, job, raft_cluster, group, member) (jraft_finding{kind="slow"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The machine of member {{ $labels.member }} is much slower than the others in group {{ $labels.group }}.
          description: Run "raftctl members" to see whether its links, its processor, its state machine or its disk is slow.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftslowmember

      - alert: RaftApplication
        expr: |
          max by (cluster, namespace, job, raft_cluster, group, kind) (
            jraft_finding{kind=~"lossy-state|no-snapshot|alarm-late|delivery-behind|held|background-failed|not-small|not-unique|command-io|calls-refused|memory-low|state-waits|disk-low|logger-blocked"}
            or
            label_replace(jraft_cluster_finding{kind="calls-refused"}, "group", "*", "", "")
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The application of group {{ $labels.group }} has the warning {{ $labels.kind }}.
          description: Run "raftctl members" for the cause. With lossy-state, read it before you restart a member.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftapplication

      # The room is half of the free space: this fires with less than 512 MiB free.
      - alert: RaftDisk
        expr: |
          histogram_quantile(0.99, sum by (cluster, namespace, job, raft_cluster, group, peer, le) (
            rate(jraft_sync_duration_seconds_bucket[5m])
          )) > 0.25
          or
          min by (cluster, namespace, job, raft_cluster, group, peer) (jraft_log_room_bytes) < 268435456
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.peer }} of {{ $labels.group }} is slow or nearly full.
          description: Make room, or find out what else uses the disk. A full one takes no commands.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftdisk

      # By default a snapshot is due when as much was applied as the last one is large, or 64 MiB.
      - alert: RaftNoSnapshot
        expr: jraft_since_snapshot_bytes > 5 * clamp_min(jraft_snapshot_bytes, 67108864)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.peer }} of {{ $labels.group }} takes no snapshots. Its log grows.
          description: Look for "snapshot failed" in what it logs. The message has the reason.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftnosnapshot

      - alert: RaftCertificate
        expr: max by (cluster, namespace, job, raft_cluster, group, peer) (jraft_problem{problem="certificate"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The certificate of {{ $labels.peer }} of {{ $labels.group }} expires soon.
          description: Renew it. Peers refuse a member whose certificate has expired.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftcertificate

      - alert: RaftCommandsFail
        expr: |
          sum by (cluster, namespace, job, raft_cluster, group) (
            rate(jraft_failed_commands_total{cause=~"busy|disk-full|no-leader|timeout"}[5m])
          ) > 0.01 * sum by (cluster, namespace, job, raft_cluster, group) (rate(jraft_commit_duration_seconds_count[5m]))
          or
          histogram_quantile(0.99, sum by (cluster, namespace, job, raft_cluster, group, le) (
            rate(jraft_commit_duration_seconds_bucket[5m])
          )) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Commands of group {{ $labels.group }} fail, or take more than a second.
          description: The causes and the durations in the dashboard show what has changed.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftcommandsfail

  # For processes that run many groups. RaftMemberDown, RaftStateDiverged, RaftClock, RaftDisk,
  # RaftCertificate, RaftIdempotencyKeys, RaftOverloaded, RaftSlowMember, RaftApplication and RaftCommandsFail cover them, too:
  # once for all groups, with group="*".
  - name: jraft-host
    rules:
      - alert: RaftGroupsUnavailable
        expr: max by (cluster, namespace, job, raft_cluster, peer) (jraft_host_groups{state="unavailable"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} groups take no commands on {{ $labels.peer }}.'
          description: Run "raftctl members" for the causes, and "raftctl groups --problems" for the groups.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftgroupsunavailable

      - alert: RaftGroupsLeftOver
        expr: max by (cluster, namespace, job, raft_cluster, peer, state) (jraft_host_groups{state=~"unstarted|removed"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.peer }} stores {{ $value }} groups that are {{ $labels.state }}.'
          description: Have the program start them, or delete them. "raftctl groups --problems" lists them.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftgroupsleftover

      - alert: RaftHostFailed
        expr: max by (cluster, namespace, job, raft_cluster, peer) (jraft_problem{group="*",problem="failed"}) == 1
        labels:
          severity: critical
        annotations:
          summary: All groups of {{ $labels.peer }} have ended, because what they share has failed.
          description: Run "raftctl members" for the cause. Check the disk, then restart the process.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#rafthostfailed

  - name: jraft-cluster
    rules:
      - alert: RaftClusterUnhealthy
        expr: min by (cluster, namespace, job, raft_cluster) (jraft_cluster_healthy) == 0
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: The cluster has had a problem for longer than its repair should take.
          description: Run "raftctl members" for the problem, and for why repair waits.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftclusterunhealthy

      - alert: RaftClusterGroupsUnavailable
        expr: min by (cluster, namespace, job, raft_cluster) (jraft_cluster_groups{state="unavailable"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} groups of the cluster take no commands.'
          description: Run "raftctl members" for the causes, and "raftctl groups --state unavailable" for the groups.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftclustergroupsunavailable

      - alert: RaftClusterNoDirectory
        expr: max by (cluster, namespace, job, raft_cluster) (jraft_cluster_directory_quorum) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The directory has no quorum, so no group is created, deleted or repaired.
          description: Run "raftctl members", and start the directory's voters.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftclusternodirectory

      - alert: RaftClusterPaused
        expr: max by (cluster, namespace, job, raft_cluster) (jraft_cluster_paused) == 1
        for: 4h
        labels:
          severity: warning
        annotations:
          summary: Repair has been paused for hours.
          description: If the maintenance is over, run "raftctl resume".
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftclusterpaused

  # These troubles leave a group healthy at most moments, so the rules above miss them. The limits
  # let a group of three have a rollout and its rollback.
  - name: jraft-recurring
    rules:
      # The second part is for a registry without the metrics of the process, and for a member that is
      # started again within its process. It misses a restart after which the counter is no lower.
      # The last part counts each address that the member has left, as a pod does that is replaced.
      - alert: RaftRestarts
        expr: |
          sum by (cluster, namespace, job, raft_cluster, peer) (
            max by (cluster, namespace, job, raft_cluster, peer, instance) (
              0 * last_over_time(jraft_problem{problem="failed"}[30m])
              + on (cluster, namespace, job, instance) group_left ()
              max by (cluster, namespace, job, instance) (changes(process_start_time_seconds[30m]))
              or
              resets(jraft_sync_duration_seconds_count[30m])
            )
            or
            group by (cluster, namespace, job, raft_cluster, peer, instance, problem) (
              last_over_time(jraft_problem{problem="failed"}[30m])
              unless on (cluster, namespace, job, raft_cluster, peer, instance) jraft_problem{problem="failed"}
            )
          ) >= 4
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.peer }} of {{ $labels.raft_cluster }} keeps restarting.
          description: Read the end of its output before the last restart, and check whether it ran out of memory.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftrestarts

      # For a process with many groups, this is the mean of its groups.
      - alert: RaftLeaderChanges
        expr: |
          max by (cluster, namespace, job, raft_cluster, group) (
            increase(jraft_leader_changes_total{group!="*"}[30m])
            or
            increase(jraft_leader_changes_total{group="*"}[30m])
            / clamp_min(max_over_time(sum without (state) (jraft_host_groups)[30m:1m]), 1)
          ) >= 10
        labels:
          severity: warning
        annotations:
          summary: The leader of group {{ $labels.group }} keeps changing.
          description: Writes pause at each change. Look for restarts, slow disks, a lack of CPU, or a bad network.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftleaderchanges

      - alert: RaftPanics
        expr: |
          sum by (cluster, namespace, job, raft_cluster, group, command, query) (
            increase(jraft_command_panics_total[30m]) or increase(jraft_query_panics_total[30m])
          ) >= 3
        labels:
          severity: warning
        annotations:
          summary: Calls of {{ $labels.command }}{{ $labels.query }} in group {{ $labels.group }} keep panicking.
          description: Those calls fail. Find the stack in the members' logs, and fix the program.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftpanics

      # Only the autopilot knows how many voters there should be. The last part is for other groups: all
      # their members are healthy, yet they have lost their last spare voter within the past day.
      - alert: RaftFewVoters
        expr: |
          max by (cluster, namespace, job, raft_cluster, group) (
            jraft_finding{kind="few-voters"}
            or
            label_replace(jraft_cluster_finding{kind="few-voters"}, "group", "*", "", "")
            or
            (jraft_spare_voters == 0 and jraft_healthy == 1)
            and on (cluster, namespace, job, raft_cluster, group) max_over_time(jraft_spare_voters{group!="*"}[1d]) > 0
          )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Group {{ $labels.group }} has fewer voters than it should have.
          description: It survives fewer failures than planned. Run "raftctl members", and start or add a member.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftfewvoters

  # Members that don't run, or that wait for a group, have no metrics, and a pod that does not exist
  # has no "up". So this remembers for a day what there was. The last part is for the upgrade from a
  # release without the label raft_cluster.
  - name: jraft-absence
    rules:
      - alert: RaftAllMembersGone
        expr: |
          count by (cluster, namespace, job, raft_cluster) (last_over_time(jraft_problem{problem="failed"}[1d]))
          unless
          count by (cluster, namespace, job, raft_cluster) (jraft_problem{problem="failed"})
          unless
          count by (cluster, namespace, job) (jraft_problem{problem="failed"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No member of {{ $labels.raft_cluster }} reports any longer.
          description: Start the members, or mend the scraping. If you have removed the service, silence this for a day.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftallmembersgone

  # "raftctl backup --keep" reports each good backup to all members that it reaches. A member that
  # was down or is new has missed reports, so the latest time counts. 26 hours suit a daily backup.
  - name: jraft-backup
    rules:
      - alert: RaftBackupOld
        expr: time() - max by (cluster, namespace, job, raft_cluster, group) (jraft_last_backup_timestamp_seconds > 0) > 26 * 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The last good backup of {{ $labels.raft_cluster }} is {{ $value | humanizeDuration }} old.
          description: Read the output of the last scheduled "raftctl backup", and check that the schedule still runs.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftbackupold

      - alert: RaftNoBackup
        expr: max by (cluster, namespace, job, raft_cluster, group) (jraft_last_backup_timestamp_seconds) == 0
        for: 26h
        labels:
          severity: warning
        annotations:
          summary: No member of {{ $labels.raft_cluster }} knows of a good backup.
          description: Schedule "raftctl backup DIR --keep N". If it is scheduled, read its output.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftnobackup

      # The second part is for Hosts, whose metrics don't say which other processes have the same groups.
      - alert: RaftNoWayBack
        expr: |
          min by (cluster, namespace, job, raft_cluster, group) (jraft_archive_since_timestamp_seconds{group!="*"})
          > max by (cluster, namespace, job, raft_cluster, group) (jraft_last_backup_timestamp_seconds > 0)
          or
          max by (cluster, namespace, job, raft_cluster, group) (jraft_finding{group="*",kind="archive-short"})
          or
          max by (cluster, namespace, job, raft_cluster, group) (label_replace(jraft_cluster_finding{kind="no-way-back"}, "group", "*", "", ""))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The archived log of {{ $labels.raft_cluster }} does not reach back to the last scheduled backup.
          description: A mistake may not be undone exactly. Back up now. Then make room on the disks, or back up more often.
          runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftnowayback
