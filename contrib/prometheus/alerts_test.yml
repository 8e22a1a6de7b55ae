# promtool test rules alerts_test.yml
# The module in check tests the other alerts, on the metrics of groups that have the faults.
rule_files: [alerts.yml]
tests:
  - name: the members of one cluster go, one after the other, and one comes back
    interval: 1m
    input_series:
      - {series: 'jraft_problem{job="j", raft_cluster="queue", peer="n1", problem="failed"}', values: 0x4 stale}
      - {series: 'jraft_problem{job="j", raft_cluster="queue", peer="n2", problem="failed"}', values: 0x9 stale _x49 0x10}
      - {series: 'jraft_problem{job="j", raft_cluster="other", peer="n1", problem="failed"}', values: 0x70}
    alert_rule_test:
      - {alertname: RaftAllMembersGone, eval_time: 9m}
      - {alertname: RaftAllMembersGone, eval_time: 10m}
      - alertname: RaftAllMembersGone
        eval_time: 11m
        exp_alerts: &gone
          - exp_labels: {severity: critical, job: j, raft_cluster: queue}
            exp_annotations:
              summary: No member of queue reports any longer.
              description: Start the members, or mend the scraping. If you have removed the service, silence this for a day.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftallmembersgone
      - {alertname: RaftAllMembersGone, eval_time: 59m, exp_alerts: *gone}
      - {alertname: RaftAllMembersGone, eval_time: 61m}

  - name: an upgrade adds the label raft_cluster
    interval: 1m
    input_series:
      - {series: 'jraft_problem{job="j", peer="n1", problem="failed"}', values: 0x4 stale}
      - {series: 'jraft_problem{job="j", raft_cluster="queue", peer="n1", problem="failed"}', values: _x4 0x20}
    alert_rule_test:
      - {alertname: RaftAllMembersGone, eval_time: 15m}

  - name: a member is silent, and then the group has no leader
    interval: 1m
    input_series:
      - {series: 'jraft_finding{job="j", group="g", peer="n1", member="n3", kind="silent"}', values: 1x4 stale}
      - {series: 'jraft_leader{job="j", group="g", peer="n1"}', values: 1x4 0x5}
    alert_rule_test:
      - {alertname: RaftMemberDown, eval_time: 1m}
      - alertname: RaftMemberDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: j, group: g, follower: n3}
            exp_annotations:
              summary: Member n3 of g is down, stalled or behind.
              description: Run "raftctl members" for the cause. One more failure may stop the group.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftmemberdown
      - {alertname: RaftNoLeader, eval_time: 4m}
      - alertname: RaftNoLeader
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: j, group: g}
            exp_annotations:
              summary: Group g has no leader, and accepts no commands.
              description: Start members until a majority of the voters runs.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftnoleader

  - name: the states of two members would change at a restart
    interval: 1m
    input_series:
      - {series: 'jraft_finding{job="j", group="g", peer="n1", member="n1", kind="lossy-state"}', values: 1x9}
      - {series: 'jraft_finding{job="j", group="g", peer="n2", member="n2", kind="lossy-state"}', values: 1x9}
    alert_rule_test:
      - {alertname: RaftApplication, eval_time: 4m}
      - alertname: RaftApplication
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: j, group: g, kind: lossy-state}
            exp_annotations:
              summary: The application of group g has the warning lossy-state.
              description: Run "raftctl members" for the cause. With lossy-state, read it before you restart a member.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftapplication

  - name: one of two commands overloads the group
    interval: 1m
    input_series:
      - {series: 'jraft_finding{job="j", group="g", peer="n1", member="n1", kind="overloaded"}', values: 1x9}
      - {series: 'jraft_command_seconds_total{job="j", group="g", peer="n1", command="put"}', values: 900+1x9}
      - {series: 'jraft_command_seconds_total{job="j", group="g", peer="n1", command="scan"}', values: 0+29x9}
    alert_rule_test:
      - {alertname: RaftOverloaded, eval_time: 1m}
      - alertname: RaftOverloaded
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: j, group: g}
            exp_annotations:
              summary: Group g is overloaded, and the command scan takes the most time.
              description: The group refuses the writes that it can't serve in time. Send fewer commands, or make them faster.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftoverloaded

  - name: the busiest command keeps changing, and the overload has pauses
    interval: 1m
    input_series:
      - {series: 'jraft_finding{group="g", kind="overloaded"}', values: 1x4 stale _ 1 1 stale 1x4}
      - {series: 'jraft_command_seconds_total{group="g", command="a"}', values: 0 60 60 120 120 180 180 240 240 300 300 360 360}
      - {series: 'jraft_command_seconds_total{group="g", command="b"}', values: 0 0 60 60 120 120 180 180 240 240 300 300 360}
    promql_expr_test:
      - expr: max(count_over_time(ALERTS{alertname="RaftOverloaded", alertstate="firing"}[9m30s]))
        eval_time: 12m
        exp_samples: [{labels: '{}', value: 10}]

  - name: a plain state machine is overloaded for ten minutes, and another one for a moment
    interval: 1m
    input_series:
      - {series: 'jraft_finding{group="g", kind="overloaded"}', values: 1x9 stale}
      - {series: 'jraft_finding{group="brief", kind="overloaded"}', values: 1 1 stale}
    alert_rule_test:
      - alertname: RaftOverloaded
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, group: g}
            exp_annotations:
              summary: Group g is overloaded.
              description: The group refuses the writes that it can't serve in time. Send fewer commands, or make them faster.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftoverloaded
      - {alertname: RaftOverloaded, eval_time: 16m}

  - name: n1 keeps crashing, n2 is rolled out and back, n3 keeps crashing without the metrics of its process, and so does another program
    interval: 1m
    input_series:
      - {series: 'jraft_problem{instance="a", raft_cluster="queue", peer="n1", problem="failed"}', values: 0x8 stale 0x50}
      - {series: 'process_start_time_seconds{instance="a"}', values: 1 1 2 stale 3 3 4 4 5 stale 5x50}
      - {series: 'jraft_problem{instance="b", raft_cluster="queue", peer="n2", problem="failed"}', values: 0x60}
      - {series: 'process_start_time_seconds{instance="b"}', values: 1 1 2 2 3x55}
      - {series: 'jraft_sync_duration_seconds_count{instance="c", raft_cluster="queue", peer="n3"}', values: 1 9 1 9 1 9 1 9 1+9x50}
      - {series: 'process_start_time_seconds{instance="other"}', values: 1+1x60}
    alert_rule_test:
      - {alertname: RaftRestarts, eval_time: 7m}
      - alertname: RaftRestarts
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, raft_cluster: queue, peer: n1}
            exp_annotations:
              summary: Member n1 of queue keeps restarting.
              description: Read the end of its output before the last restart, and check whether it ran out of memory.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftrestarts
          - exp_labels: {severity: warning, raft_cluster: queue, peer: n3}
            exp_annotations:
              summary: Member n3 of queue keeps restarting.
              description: Read the end of its output before the last restart, and check whether it ran out of memory.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftrestarts
      - {alertname: RaftRestarts, eval_time: 40m}

  - name: n1 restarts once in place and three times at a new address, and n2 with two groups is rolled out and back
    interval: 1m
    input_series:
      - {series: 'jraft_problem{instance="a", raft_cluster="queue", peer="n1", group="g", problem="failed"}', values: 0 0 stale}
      - {series: 'process_start_time_seconds{instance="a"}', values: 1 2 stale}
      - {series: 'jraft_problem{instance="b", raft_cluster="queue", peer="n1", group="g", problem="failed"}', values: _x2 0 0 stale}
      - {series: 'jraft_problem{instance="c", raft_cluster="queue", peer="n1", group="g", problem="failed"}', values: _x4 0 0 stale}
      - {series: 'jraft_problem{instance="d", raft_cluster="queue", peer="n1", group="g", problem="failed"}', values: _x6 0x50}
      - {series: 'jraft_problem{instance="e", raft_cluster="queue", peer="n2", group="g", problem="failed"}', values: 0 0 stale}
      - {series: 'jraft_problem{instance="f", raft_cluster="queue", peer="n2", group="g", problem="failed"}', values: _x2 0 0 stale}
      - {series: 'jraft_problem{instance="g", raft_cluster="queue", peer="n2", group="g", problem="failed"}', values: _x4 0x50}
      - {series: 'jraft_problem{instance="e", raft_cluster="queue", peer="n2", group="h", problem="failed"}', values: 0 0 stale}
      - {series: 'jraft_problem{instance="f", raft_cluster="queue", peer="n2", group="h", problem="failed"}', values: _x2 0 0 stale}
      - {series: 'jraft_problem{instance="g", raft_cluster="queue", peer="n2", group="h", problem="failed"}', values: _x4 0x50}
    alert_rule_test:
      - {alertname: RaftRestarts, eval_time: 5m}
      - alertname: RaftRestarts
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, raft_cluster: queue, peer: n1}
            exp_annotations:
              summary: Member n1 of queue keeps restarting.
              description: Read the end of its output before the last restart, and check whether it ran out of memory.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftrestarts
      - {alertname: RaftRestarts, eval_time: 40m}

  - name: leaders change 19 times in seven minutes, or only in a rollout and its rollback
    interval: 1m
    input_series:
      - {series: 'jraft_leader_changes_total{group="g"}', values: 1x30 2+3x6 20x40}
      - {series: 'jraft_leader_changes_total{group="rollout"}', values: 4x30 5 1 2 3 4 1 2 3x40}
      - {series: 'jraft_leader_changes_total{group="*", job="troubled"}', values: 100x30 200+300x6 2000x40}
      - {series: 'jraft_host_groups{group="*", job="troubled", state="ok"}', values: 100x32 0 100x45}
      - {series: 'jraft_host_groups{group="*", job="troubled", state="degraded"}', values: 0x32 100 0x45}
      - {series: 'jraft_leader_changes_total{group="*", job="rollout"}', values: 100x30 200+100x5 700x40}
      - {series: 'jraft_host_groups{group="*", job="rollout", state="ok"}', values: 100x80}
    alert_rule_test:
      - {alertname: RaftLeaderChanges, eval_time: 32m}
      - alertname: RaftLeaderChanges
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, group: g}
            exp_annotations:
              summary: The leader of group g keeps changing.
              description: Writes pause at each change. Look for restarts, slow disks, a lack of CPU, or a bad network.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftleaderchanges
          - exp_labels: {severity: warning, group: "*", job: troubled}
            exp_annotations:
              summary: The leader of group * keeps changing.
              description: Writes pause at each change. Look for restarts, slow disks, a lack of CPU, or a bad network.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftleaderchanges
      - {alertname: RaftLeaderChanges, eval_time: 70m}

  - name: a command panics under two leaders, a query keeps panicking, and another command panics once
    interval: 1m
    input_series:
      - {series: 'jraft_command_panics_total{group="g", peer="n1", command="put"}', values: 0x30 2x40}
      - {series: 'jraft_command_panics_total{group="g", peer="n2", command="put"}', values: 0x33 2x40}
      - {series: 'jraft_command_panics_total{group="g", peer="n1", command="once"}', values: 0x30 1x40}
      - {series: 'jraft_query_panics_total{group="g", peer="n1", query="list"}', values: 0x33 320x40}
    alert_rule_test:
      - {alertname: RaftPanics, eval_time: 32m}
      - alertname: RaftPanics
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, group: g, command: put}
            exp_annotations:
              summary: Calls of put in group g keep panicking.
              description: Those calls fail. Find the stack in the members' logs, and fix the program.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftpanics
          - exp_labels: {severity: warning, group: g, query: list}
            exp_annotations:
              summary: Calls of list in group g keep panicking.
              description: Those calls fail. Find the stack in the members' logs, and fix the program.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftpanics
      - {alertname: RaftPanics, eval_time: 70m}

  - name: voters are missing with an autopilot, in a cluster, and after a removal by hand
    interval: 1m
    input_series:
      - {series: 'jraft_finding{group="piloted", kind="few-voters"}', values: 1x29 stale}
      - {series: 'jraft_finding{group="replaced", kind="few-voters"}', values: 1x9 stale}
      - {series: 'jraft_cluster_finding{kind="few-voters"}', values: 1x29 stale}
      - {series: 'jraft_spare_voters{group="manual"}', values: 1 0x28 1x9}
      - {series: 'jraft_healthy{group="manual"}', values: 1x39}
      - {series: 'jraft_spare_voters{group="down"}', values: 1 0x38}
      - {series: 'jraft_healthy{group="down"}', values: 1 0x38}
      - {series: 'jraft_spare_voters{group="single"}', values: 0x39}
      - {series: 'jraft_healthy{group="single"}', values: 1x39}
    alert_rule_test:
      - {alertname: RaftFewVoters, eval_time: 14m}
      - alertname: RaftFewVoters
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, group: piloted}
            exp_annotations:
              summary: Group piloted has fewer voters than it should have.
              description: It survives fewer failures than planned. Run "raftctl members", and start or add a member.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftfewvoters
          - exp_labels: {severity: warning, group: "*"}
            exp_annotations:
              summary: Group * has fewer voters than it should have.
              description: It survives fewer failures than planned. Run "raftctl members", and start or add a member.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftfewvoters
          - exp_labels: {severity: warning, group: manual}
            exp_annotations:
              summary: Group manual has fewer voters than it should have.
              description: It survives fewer failures than planned. Run "raftctl members", and start or add a member.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftfewvoters
      - {alertname: RaftFewVoters, eval_time: 31m}

  - name: backups stop after two hours and resume after thirty, n2 has missed one, and n3 is new
    interval: 5m
    input_series:
      - {series: 'jraft_last_backup_timestamp_seconds{raft_cluster="queue", peer="n1"}', values: 0x11 3600x11 7200x335 108000x12}
      - {series: 'jraft_last_backup_timestamp_seconds{raft_cluster="queue", peer="n2"}', values: 0x11 3600x360}
      - {series: 'jraft_last_backup_timestamp_seconds{raft_cluster="queue", peer="n3"}', values: 0x372}
    alert_rule_test:
      - {alertname: RaftBackupOld, eval_time: 28h}
      - alertname: RaftBackupOld
        eval_time: 29h
        exp_alerts:
          - exp_labels: {severity: warning, raft_cluster: queue}
            exp_annotations:
              summary: The last good backup of queue is 1d 3h 0m 0s old.
              description: Read the output of the last scheduled "raftctl backup", and check that the schedule still runs.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftbackupold
      - {alertname: RaftNoBackup, eval_time: 29h}
      - {alertname: RaftBackupOld, eval_time: 30h5m}

  - name: n1 and then n2 lose their archives until the next backup; other services have no archive, or no backup
    interval: 1m
    input_series:
      - {series: 'jraft_last_backup_timestamp_seconds{raft_cluster="queue", peer="n1"}', values: 60x49 3000x10}
      - {series: 'jraft_last_backup_timestamp_seconds{raft_cluster="queue", peer="n2"}', values: 60x60}
      - {series: 'jraft_archive_since_timestamp_seconds{raft_cluster="queue", peer="n1"}', values: 0x9 600x50}
      - {series: 'jraft_archive_since_timestamp_seconds{raft_cluster="queue", peer="n2"}', values: 0x29 1800x30}
      - {series: 'jraft_finding{raft_cluster="queue", peer="n1", kind="archive-short"}', values: _x10 1x39 stale}
      - {series: 'jraft_last_backup_timestamp_seconds{raft_cluster="no-archive"}', values: 60x60}
      - {series: 'jraft_last_backup_timestamp_seconds{raft_cluster="no-backup"}', values: 0x60}
      - {series: 'jraft_archive_since_timestamp_seconds{raft_cluster="no-backup"}', values: 60x60}
    alert_rule_test:
      - {alertname: RaftNoWayBack, eval_time: 29m}
      - alertname: RaftNoWayBack
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, raft_cluster: queue}
            exp_annotations:
              summary: The archived log of queue does not reach back to the last scheduled backup.
              description: A mistake may not be undone exactly. Back up now. Then make room on the disks, or back up more often.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftnowayback
      - {alertname: RaftNoWayBack, eval_time: 55m}

  - name: a process of a cluster loses its archive
    interval: 1m
    input_series:
      - {series: 'jraft_finding{raft_cluster="queue", group="*", peer="n1", kind="archive-short"}', values: 1x20}
    alert_rule_test:
      - alertname: RaftNoWayBack
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, raft_cluster: queue, group: "*"}
            exp_annotations:
              summary: The archived log of queue does not reach back to the last scheduled backup.
              description: A mistake may not be undone exactly. Back up now. Then make room on the disks, or back up more often.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftnowayback

  - name: the processes that a group has left are gone
    interval: 1m
    input_series:
      - {series: 'jraft_cluster_finding{raft_cluster="queue", peer="n1", kind="no-way-back"}', values: 1x20}
    alert_rule_test:
      - alertname: RaftNoWayBack
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, raft_cluster: queue, group: "*"}
            exp_annotations:
              summary: The archived log of queue does not reach back to the last scheduled backup.
              description: A mistake may not be undone exactly. Back up now. Then make room on the disks, or back up more often.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftnowayback

  - name: a group is never backed up, and its members restart in turn
    interval: 5m
    input_series:
      - {series: 'jraft_last_backup_timestamp_seconds{raft_cluster="queue", peer="n1"}', values: 0x100 stale 0x230}
      - {series: 'jraft_last_backup_timestamp_seconds{raft_cluster="queue", peer="n2"}', values: 0x110 stale 0x220}
    alert_rule_test:
      - {alertname: RaftNoBackup, eval_time: 25h}
      - alertname: RaftNoBackup
        eval_time: 27h
        exp_alerts:
          - exp_labels: {severity: warning, raft_cluster: queue}
            exp_annotations:
              summary: No member of queue knows of a good backup.
              description: Schedule "raftctl backup DIR --keep N". If it is scheduled, read its output.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftnobackup
      - {alertname: RaftBackupOld, eval_time: 27h}
