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
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md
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
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md
      - {alertname: RaftNoLeader, eval_time: 4m}
      - alertname: RaftNoLeader
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: j, group: g}
            exp_annotations:
              summary: Group g has no leader, and accepts no commands.
              description: Start members until a majority of the voters runs.
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md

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
              runbook_url: https://github.com/jraft-go/jraft/blob/main/docs/RUNBOOK.md
