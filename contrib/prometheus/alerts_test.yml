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
          - exp_labels: {severity: warning, job: j, group: g, command: scan}
            exp_annotations:
              summary: Group g is overloaded, and the command scan takes the most time.
              description: The group refuses the writes that it can't serve in time. Call that command less often, or make it faster.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md#raftoverloaded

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
