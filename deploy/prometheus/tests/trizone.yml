# For each alert: once as it fires, with what it says, and once as it stays silent. `promtool test rules` runs this; so does
# tests/integration/test_alerts.py.
rule_files: [../trizone.rules.yml]
evaluation_interval: 1m
group_eval_order: [trizone-recorded, trizone-serving, trizone-replicas, trizone-nodes, trizone-control, trizone-regions, trizone-triggers]
tests:
  - name: TrizonePartitionWithoutLeader fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="b1:9090",region="eu-west-1"}', values: "1x30" }
      - { series: 'trizone_storagenode_info{instance="m1:9090",region="eu-west-1"}', values: "1x30" }
      - { series: 'trizone_autoadmin_partitions{instance="b1:9090"}', values: "9x10" }
      - { series: 'trizone_storagenode_leaders_serving{instance="m1:9090"}', values: "9x10" }
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_storagenode_info{instance="n1:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_storagenode_info{instance="n2:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_autoadmin_partitions{instance="a1:9090"}', values: "6x10" }
      - { series: 'trizone_storagenode_leaders_serving{instance="n1:9090"}', values: "3x10" }
      - { series: 'trizone_storagenode_leaders_serving{instance="n2:9090"}', values: "2x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizonePartitionWithoutLeader
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1 }
            exp_annotations:
              summary: "1 partitions of us-east-1 have no leader that serves"
              runbook_url: https://docs.example.com/runbook#trizonepartitionwithoutleader
  - name: TrizonePartitionWithoutLeader stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_storagenode_info{instance="n1:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_storagenode_info{instance="n2:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_autoadmin_partitions{instance="a1:9090"}', values: "6x10" }
      - { series: 'trizone_storagenode_leaders_serving{instance="n1:9090"}', values: "4x10" }
      - { series: 'trizone_storagenode_leaders_serving{instance="n2:9090"}', values: "2x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizonePartitionWithoutLeader
        exp_alerts: []
  - name: TrizoneNoRouter fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'up{job="router",instance="r1"}', values: "0x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneNoRouter
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "No router answers: clients cannot connect"
              runbook_url: https://docs.example.com/runbook#trizonenorouter
  - name: TrizoneNoRouter stays silent
    interval: 1m
    input_series:
      - { series: 'up{job="router",instance="r1"}', values: "1x5 0x10" }
      - { series: 'up{job="router",instance="r2"}', values: "1x20" }
      - { series: 'trizone_router_info{instance="r1",region="us-east-1"}', values: "1x5 stale" }
      - { series: 'trizone_router_info{instance="r2",region="us-east-1"}', values: "1x40" }
    alert_rule_test:
      - { eval_time: 10m, alertname: TrizoneNoRouter, exp_alerts: [] }
  - name: TrizoneErrorBudgetBurnsFast fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_router_info{instance="r1"}', values: "1x50" }
      - { series: 'trizone_router_requests_total{instance="r1",status="200"}', values: "0+9900x50" }
      - { series: 'trizone_router_requests_total{instance="r1",status="500"}', values: "0+100x50" }
    alert_rule_test:
      - eval_time: 45m
        alertname: TrizoneErrorBudgetBurnsFast
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Two per cent of a month's errors (99.99 % availability) happened within an hour"
              runbook_url: https://docs.example.com/runbook#trizoneerrorbudgetburnsfast
  - name: TrizoneErrorBudgetBurnsFast stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_router_info{instance="r1"}', values: "1x50" }
      - { series: 'trizone_router_requests_total{instance="r1",status="200"}', values: "0+99995x50" }
      - { series: 'trizone_router_requests_total{instance="r1",status="500"}', values: "0+5x50" }
    alert_rule_test:
      - eval_time: 45m
        alertname: TrizoneErrorBudgetBurnsFast
        exp_alerts: []
  - name: TrizoneErrorBudgetBurnsSlowly fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_router_info{instance="r1"}', values: "1x50" }
      - { series: 'trizone_router_requests_total{instance="r1",status="200"}', values: "0+9990x50" }
      - { series: 'trizone_router_requests_total{instance="r1",status="500"}', values: "0+10x50" }
    alert_rule_test:
      - eval_time: 35m
        alertname: TrizoneErrorBudgetBurnsSlowly
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "Five per cent of a month's errors (99.99 % availability) happened within six hours"
              runbook_url: https://docs.example.com/runbook#trizoneerrorbudgetburnsslowly
  - name: TrizoneErrorBudgetBurnsSlowly stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_router_info{instance="r1"}', values: "1x50" }
      - { series: 'trizone_router_requests_total{instance="r1",status="200"}', values: "0+99998x50" }
      - { series: 'trizone_router_requests_total{instance="r1",status="500"}', values: "0+2x50" }
    alert_rule_test:
      - eval_time: 35m
        alertname: TrizoneErrorBudgetBurnsSlowly
        exp_alerts: []
  - name: TrizoneRequestsSlow fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_router_info{instance="r1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_router_request_seconds_bucket{instance="r1:9090",le="0.5"}', values: "0+90x40" }
      - { series: 'trizone_router_request_seconds_bucket{instance="r1:9090",le="1.0"}', values: "0+100x40" }
      - { series: 'trizone_router_request_seconds_bucket{instance="r1:9090",le="+Inf"}', values: "0+100x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneRequestsSlow
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: One request in a hundred takes longer than 950ms"
              runbook_url: https://docs.example.com/runbook#trizonerequestsslow
  - name: TrizoneRequestsSlow stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_router_info{instance="r1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_router_request_seconds_bucket{instance="r1:9090",le="0.5"}', values: "0+100x40" }
      - { series: 'trizone_router_request_seconds_bucket{instance="r1:9090",le="1.0"}', values: "0+100x40" }
      - { series: 'trizone_router_request_seconds_bucket{instance="r1:9090",le="+Inf"}', values: "0+100x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneRequestsSlow
        exp_alerts: []
  - name: TrizoneOverloaded fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1",process="router-r1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_router_overload_refusals_total{instance="r1",reason="waited"}', values: "0+100x10" }
    alert_rule_test:
      - eval_time: 8m
        alertname: TrizoneOverloaded
        exp_alerts:
          - exp_labels: { severity: page, instance: r1, name: "router-r1", region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: Router router-r1 refuses requests for overload"
              runbook_url: https://docs.example.com/runbook#trizoneoverloaded
  - name: TrizoneOverloaded stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1",process="router-r1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_router_overload_refusals_total{instance="r1",reason="full"}', values: "0 0 500x8" }
    alert_rule_test:
      - { eval_time: 8m, alertname: TrizoneOverloaded, exp_alerts: [] }
  - name: TrizoneRouterDown fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'up{job="router",instance="r1:9090"}', values: "0x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneRouterDown
        exp_alerts:
          - exp_labels: { severity: ticket, job: "router", instance: "r1:9090", name: "r1:9090" }
            exp_annotations:
              summary: "Router r1:9090 does not answer"
              runbook_url: https://docs.example.com/runbook#trizonerouterdown
  - name: TrizoneRouterDown stays silent
    interval: 1m
    input_series:
      - { series: 'up{job="router",instance="r1:9090"}', values: "1x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneRouterDown
        exp_alerts: []
  - name: TrizoneSignaturesRefused fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_router_info{instance="r1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_router_auth_refusals_total{instance="r1:9090",error="InvalidSignatureException"}', values: "0+120x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneSignaturesRefused
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1, error: "InvalidSignatureException" }
            exp_annotations:
              summary: "us-east-1: 2 requests a second are refused with InvalidSignatureException"
              runbook_url: https://docs.example.com/runbook#trizonesignaturesrefused
  - name: TrizoneSignaturesRefused stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_router_info{instance="r1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_router_auth_refusals_total{instance="r1:9090",error="InvalidSignatureException"}', values: "0+6x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneSignaturesRefused
        exp_alerts: []
  - name: TrizoneNodeMissing fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_autoadmin_nodes_known{instance="a1:9090"}', values: "6x10" }
      - { series: 'trizone_autoadmin_nodes_live{instance="a1:9090"}', values: "5x10" }
      - { series: 'trizone_autoadmin_leads{instance="a1:9090"}', values: "1x30" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneNodeMissing
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1 }
            exp_annotations:
              summary: "1 storage nodes of us-east-1 do not report: one more in another zone may stop partitions"
              runbook_url: https://docs.example.com/runbook#trizonenodemissing
  - name: TrizoneNodeMissing stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_autoadmin_info{instance="a2:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_autoadmin_nodes_known{instance="a1:9090"}', values: "6x10" }
      - { series: 'trizone_autoadmin_nodes_live{instance="a1:9090"}', values: "6x10" }
      - { series: 'trizone_autoadmin_nodes_live{instance="a2:9090"}', values: "0x10" }
      - { series: 'trizone_autoadmin_leads{instance="a1:9090"}', values: "1x30" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneNodeMissing
        exp_alerts: []
  - name: TrizoneReplicaMissing fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_storagenode_info{instance="n1:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_storagenode_info{instance="n2:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_autoadmin_partitions{instance="a1:9090"}', values: "4x20" }
      - { series: 'trizone_storagenode_replicas{instance="n1:9090"}', values: "7x20" }
      - { series: 'trizone_storagenode_replicas{instance="n2:9090"}', values: "3x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneReplicaMissing
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1 }
            exp_annotations:
              summary: "2 replicas of us-east-1 are nowhere"
              runbook_url: https://docs.example.com/runbook#trizonereplicamissing
  - name: TrizoneReplicaMissing stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_storagenode_info{instance="n1:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_storagenode_info{instance="n2:9090",region="us-east-1"}', values: "1x30" }
      - { series: 'trizone_autoadmin_partitions{instance="a1:9090"}', values: "4x20" }
      - { series: 'trizone_storagenode_replicas{instance="n1:9090"}', values: "7x20" }
      - { series: 'trizone_storagenode_replicas{instance="n2:9090"}', values: "5x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneReplicaMissing
        exp_alerts: []
  - name: TrizonePartitionDegraded fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions_degraded{instance="a1:9090"}', values: "2x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizonePartitionDegraded
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: 2 partitions want a replica on a live node"
              runbook_url: https://docs.example.com/runbook#trizonepartitiondegraded
  - name: TrizonePartitionDegraded stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions_degraded{instance="a1:9090"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizonePartitionDegraded
        exp_alerts: []
  - name: TrizoneRepairStalled fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_autoadmin_repair_stalled_seconds{instance="a1:9090",partition="7",target="a-2"}', values: "20+60x10" }
    alert_rule_test:
      - eval_time: 3m
        alertname: TrizoneRepairStalled
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1, partition: "7", target: a-2 }
            exp_annotations:
              summary: "us-east-1: the rebuild of partition 7 on a-2 stands still"
              runbook_url: https://docs.example.com/runbook#trizonerepairstalled
  - name: TrizoneRepairStalled stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_autoadmin_repair_stalled_seconds{instance="a1:9090",partition="7",target="a-2"}', values: "20 80 stale" }
    alert_rule_test:
      - eval_time: 3m
        alertname: TrizoneRepairStalled
        exp_alerts: []
  - name: TrizoneZoneShared fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions_sharing_zone{instance="a1:9090"}', values: "3x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneZoneShared
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: 3 partitions have two replicas in one zone, as another zone has no node left"
              runbook_url: https://docs.example.com/runbook#trizonezoneshared
  - name: TrizoneZoneShared stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions_sharing_zone{instance="a1:9090"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneZoneShared
        exp_alerts: []
  - name: TrizoneRebuildTakesLong fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_replicas_without_state{instance="n1:9090"}', values: "1x60" }
    alert_rule_test:
      - eval_time: 45m
        alertname: TrizoneRebuildTakesLong
        exp_alerts:
          - exp_labels: { severity: ticket, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: 1 replicas on node-n1 wait for a snapshot"
              runbook_url: https://docs.example.com/runbook#trizonerebuildtakeslong
  - name: TrizoneRebuildTakesLong stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_replicas_without_state{instance="n1:9090"}', values: "1x20 0x40" }
    alert_rule_test:
      - eval_time: 45m
        alertname: TrizoneRebuildTakesLong
        exp_alerts: []
  - name: TrizoneReplicationLag fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_info{instance="n2:9090",name="node-n2",zone="a",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_replica_last_position{table="orders",index="",partition="7",instance="n1:9090"}', values: "20500x20" }
      - { series: 'trizone_storagenode_replica_last_position{table="orders",index="",partition="7",instance="n2:9090"}', values: "500x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneReplicationLag
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1, table: "orders", partition: "7", instance: "n2:9090", name: "node-n2", zone: a }
            exp_annotations:
              summary: "us-east-1: Partition 7 of orders lacks 20000 entries on node-n2"
              runbook_url: https://docs.example.com/runbook#trizonereplicationlag
  - name: TrizoneReplicationLag stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_info{instance="n2:9090",name="node-n2",zone="a",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_replica_last_position{table="orders",index="",partition="7",instance="n1:9090"}', values: "20500x20" }
      - { series: 'trizone_storagenode_replica_last_position{table="orders",index="",partition="7",instance="n2:9090"}', values: "15000x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneReplicationLag
        exp_alerts: []
  - name: TrizoneApplyLag fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_apply_lag_positions{instance="n1:9090"}', values: "20000x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneApplyLag
        exp_alerts:
          - exp_labels: { severity: ticket, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: node-n1 has not applied 20000 entries of its log"
              runbook_url: https://docs.example.com/runbook#trizoneapplylag
  - name: TrizoneApplyLag stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_apply_lag_positions{instance="n1:9090"}', values: "200x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneApplyLag
        exp_alerts: []
  - name: TrizoneLeadersMove fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_info{instance="n1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions{instance="a1:9090"}', values: "3x40" }
      - { series: 'trizone_storagenode_elections_won_total{instance="n1:9090"}', values: "0+2x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneLeadersMove
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: Leaders changed 20 times in ten minutes"
              runbook_url: https://docs.example.com/runbook#trizoneleadersmove
  - name: TrizoneLeadersMove stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_info{instance="n1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions{instance="a1:9090"}', values: "3x40" }
      - { series: 'trizone_storagenode_elections_won_total{instance="n1:9090"}', values: "3x20 6x20" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneLeadersMove
        exp_alerts: []
  - name: TrizoneScrubMismatch fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_scrub_mismatches_total{kind="row",instance="n1:9090"}', values: "0x12 1x20" }
    alert_rule_test:
      - eval_time: 20m
        alertname: TrizoneScrubMismatch
        exp_alerts:
          - exp_labels: { severity: ticket, kind: "row", instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The scrub on node-n1 found rows that are not what was written (row)"
              runbook_url: https://docs.example.com/runbook#trizonescrubmismatch
  - name: TrizoneScrubMismatch stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_scrub_mismatches_total{kind="row",instance="n1:9090"}', values: "1x40" }
    alert_rule_test:
      - eval_time: 20m
        alertname: TrizoneScrubMismatch
        exp_alerts: []
  - name: TrizoneScrubOverdue fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_scrub_oldest_age_seconds{instance="n1:9090"}', values: "345600x120" }
      - { series: 'trizone_storagenode_scrub_interval_seconds{instance="n1:9090"}', values: "3600x120" }
    alert_rule_test:
      - eval_time: 70m
        alertname: TrizoneScrubOverdue
        exp_alerts:
          - exp_labels: { severity: ticket, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: A replica on node-n1 was last checked for damage 4d 0h 0m 0s ago"
              runbook_url: https://docs.example.com/runbook#trizonescruboverdue
  - name: TrizoneScrubOverdue stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_scrub_oldest_age_seconds{instance="n1:9090"}', values: "86400x120" }
      - { series: 'trizone_storagenode_scrub_interval_seconds{instance="n1:9090"}', values: "3600x120" }
      - { series: 'trizone_storagenode_info{instance="n2:9090",name="node-n2",zone="b",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_scrub_oldest_age_seconds{instance="n2:9090"}', values: "345600x120" }
      - { series: 'trizone_storagenode_scrub_interval_seconds{instance="n2:9090"}', values: "604800x120" }
    alert_rule_test:
      - eval_time: 70m
        alertname: TrizoneScrubOverdue
        exp_alerts: []
  - name: TrizoneReplicaBeyondRepair fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_replicas_beyond_repair{instance="n1:9090"}', values: "1x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneReplicaBeyondRepair
        exp_alerts:
          - exp_labels: { severity: page, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: 1 replicas on node-n1 are damaged, and no other one is whole"
              runbook_url: https://docs.example.com/runbook#trizonereplicabeyondrepair
  - name: TrizoneReplicaBeyondRepair stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_replicas_beyond_repair{instance="n1:9090"}', values: "0x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneReplicaBeyondRepair
        exp_alerts: []
  - name: TrizoneUnforeseenError fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_error_position{instance="n1:9090",table="orders",partition="7",work="applying"}', values: "12345678x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneUnforeseenError
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1, table: orders, partition: "7", work: applying }
            exp_annotations:
              summary: "us-east-1: Table orders has an unforeseen error in applying at position 12345678 of partition 7"
              runbook_url: https://docs.example.com/runbook#trizoneunforeseenerror
  - name: TrizoneUnforeseenError stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_error_position{instance="n1:9090",table="orders",partition="7",work="applying"}', values: "12345678 stale" }
    alert_rule_test:
      - eval_time: 2m
        alertname: TrizoneUnforeseenError
        exp_alerts: []
  - name: TrizoneReplicaNotWorking fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_replicas_not_working{state="waiting",instance="n1:9090"}', values: "2x15" }
    alert_rule_test:
      - eval_time: 12m
        alertname: TrizoneReplicaNotWorking
        exp_alerts:
          - exp_labels: { severity: ticket, state: waiting, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: 2 replicas on node-n1 are waiting"
              runbook_url: https://docs.example.com/runbook#trizonereplicanotworking
  - name: TrizoneReplicaNotWorking stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_replicas_not_working{state="waiting",instance="n1:9090"}', values: "0x5 2x10" }
    alert_rule_test:
      - eval_time: 12m
        alertname: TrizoneReplicaNotWorking
        exp_alerts: []
  - name: TrizoneNodeDataUnusable fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="a1:9090",process="admin-a1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_autoadmin_nodes_failed{instance="a1:9090"}', values: "1x15" }
      - { series: 'trizone_autoadmin_leads{instance="a1:9090"}', values: "1x15" }
    alert_rule_test:
      - eval_time: 12m
        alertname: TrizoneNodeDataUnusable
        exp_alerts:
          - exp_labels: { severity: page, instance: "a1:9090", region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: 1 processes have stopped because of their data; trizone status has the remedy"
              runbook_url: https://docs.example.com/runbook#trizonenodedataunusable
  - name: TrizoneNodeDataUnusable stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="a1:9090",process="admin-a1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_autoadmin_nodes_failed{instance="a1:9090"}', values: "0x15" }
      - { series: 'trizone_autoadmin_leads{instance="a1:9090"}', values: "1x15" }
    alert_rule_test:
      - eval_time: 12m
        alertname: TrizoneNodeDataUnusable
        exp_alerts: []
  - name: TrizoneIndexLag fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_index_lag_seconds{table="orders",index="by-who",instance="n1:9090"}', values: "90x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneIndexLag
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1, table: "orders", index: "by-who" }
            exp_annotations:
              summary: "us-east-1: Index by-who of orders is 1m 30s behind"
              runbook_url: https://docs.example.com/runbook#trizoneindexlag
  - name: TrizoneIndexLag stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_index_lag_seconds{table="orders",index="by-who",instance="n1:9090"}', values: "5x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneIndexLag
        exp_alerts: []
  - name: TrizoneDiskNearlyFull fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_disk_free_bytes{instance="n1:9090"}', values: "100000000000-500000000x120" }
    alert_rule_test:
      - eval_time: 45m
        alertname: TrizoneDiskNearlyFull
        exp_alerts:
          - exp_labels: { severity: ticket, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The disk of node-n1 is nearly full, or will be within four hours"
              runbook_url: https://docs.example.com/runbook#trizonedisknearlyfull
  - name: TrizoneDiskNearlyFull stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_disk_free_bytes{instance="n1:9090"}', values: "100000000000x120" }
    alert_rule_test:
      - eval_time: 45m
        alertname: TrizoneDiskNearlyFull
        exp_alerts: []
  - name: TrizoneDiskFillsWithinADay fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x60" }
      - { series: 'trizone_storagenode_disk_free_bytes{instance="n1:9090"}', values: "100000000000-100000000x60" }
      - { series: 'trizone_storagenode_table_stored_bytes{instance="n1:9090",table="large"}', values: "90000000000+10000000x60" }
      - { series: 'trizone_storagenode_table_stored_bytes{instance="n1:9090",table="events"}', values: "0+90000000x60" }
      # This node exports no tables, as older ones do not.
      - { series: 'trizone_storagenode_info{instance="n2:9090",name="node-n2",zone="b",region="us-east-1"}', values: "1x60" }
      - { series: 'trizone_storagenode_disk_free_bytes{instance="n2:9090"}', values: "100000000000-100000000x60" }
      - { series: 'trizone_storagenode_table_stored_bytes{instance="n3:9090",table="elsewhere"}', values: "0+900000000x60" }
    alert_rule_test:
      - eval_time: 55m
        alertname: TrizoneDiskFillsWithinADay
        exp_alerts:
          - exp_labels: { severity: ticket, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The disk of node-n1 will be full within a day; table events grows fastest, by 5.4GB an hour"
              runbook_url: https://docs.example.com/runbook#trizonediskfillswithinaday
          - exp_labels: { severity: ticket, instance: "n2:9090", name: "node-n2", zone: b, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The disk of node-n2 will be full within a day"
              runbook_url: https://docs.example.com/runbook#trizonediskfillswithinaday
  - name: TrizoneDiskFillsWithinADay stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x60" }
      - { series: 'trizone_storagenode_disk_free_bytes{instance="n1:9090"}', values: "100000000000-50000000x60" }
    alert_rule_test:
      - eval_time: 55m
        alertname: TrizoneDiskFillsWithinADay
        exp_alerts: []
  - name: TrizoneTableFillsDisk fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_blamed_tables{instance="n1:9090"}', values: "2x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneTableFillsDisk
        exp_alerts:
          - exp_labels: { severity: page, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: A table fills the disk of node-n1, and its growing writes may be refused"
              runbook_url: https://docs.example.com/runbook#trizonetablefillsdisk
  - name: TrizoneTableFillsDisk stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_blamed_tables{instance="n1:9090"}', values: "1x2 0x7" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneTableFillsDisk
        exp_alerts: []
  - name: TrizoneWritesRefused fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_disk_short_of_space{instance="n1:9090"}', values: "1x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneWritesRefused
        exp_alerts:
          - exp_labels: { severity: page, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: node-n1 refuses writes that grow the data: its disk, or its log, is full"
              runbook_url: https://docs.example.com/runbook#trizonewritesrefused
  - name: TrizoneWritesRefused stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_disk_short_of_space{instance="n1:9090"}', values: "0x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneWritesRefused
        exp_alerts: []
  - name: TrizoneLogDoesNotShrink fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_log_size_bytes{instance="n1:9090"}', values: "900x40" }
      - { series: 'trizone_storagenode_log_size_bytes_max{instance="n1:9090"}', values: "1000x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneLogDoesNotShrink
        exp_alerts:
          - exp_labels: { severity: ticket, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The log of node-n1 has 90% of its bound"
              runbook_url: https://docs.example.com/runbook#trizonelogdoesnotshrink
  - name: TrizoneLogDoesNotShrink stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_log_size_bytes{instance="n1:9090"}', values: "700x40" }
      - { series: 'trizone_storagenode_log_size_bytes_max{instance="n1:9090"}', values: "1000x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneLogDoesNotShrink
        exp_alerts: []
  - name: TrizoneDiskHangs fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{job="storagenode",instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_storagenode_flush_age_seconds{instance="n1:9090"}', values: "0+60x10" }
    alert_rule_test:
      - eval_time: 4m
        alertname: TrizoneDiskHangs
        exp_alerts:
          - exp_labels: { severity: page, instance: "n1:9090", name: node-n1, zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The disk of node-n1 has not answered for 4m 0s: check it, or replace the node"
              runbook_url: https://docs.example.com/runbook#trizonediskhangs
  - name: TrizoneDiskHangs stays silent
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{job="storagenode",instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_storagenode_flush_age_seconds{instance="n1:9090"}', values: "0 0 2 0 30 0" }
    alert_rule_test:
      - eval_time: 4m
        alertname: TrizoneDiskHangs
        exp_alerts: []
  - name: TrizoneNodeImpaired fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{job="storagenode",instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_storagenode_impaired{instance="n1:9090",reason="slow-network"}', values: "1x10" }
      - { series: 'trizone_storagenode_impaired{instance="n1:9090",reason="hung-disk"}', values: "1x10" }
      - { series: 'trizone_storagenode_impaired{instance="n1:9090",reason="slow-disk"}', values: "0x10" }
    alert_rule_test:
      - eval_time: 4m
        alertname: TrizoneNodeImpaired
        exp_alerts:
          - exp_labels: { severity: ticket, reason: slow-network, instance: "n1:9090", name: node-n1, zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: node-n1 is impaired (slow-network): check its network, or drain it"
              runbook_url: https://docs.example.com/runbook#trizonenodeimpaired
          - exp_labels: { severity: ticket, reason: hung-disk, instance: "n1:9090", name: node-n1, zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: node-n1 is impaired (hung-disk): check its disk, or drain it"
              runbook_url: https://docs.example.com/runbook#trizonenodeimpaired
  - name: TrizoneNodeImpaired stays silent
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{job="storagenode",instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_storagenode_impaired{instance="n1:9090",reason="no-space"}', values: "1x10" }
      - { series: 'trizone_storagenode_impaired{instance="n1:9090",reason="full-log"}', values: "1x10" }
      - { series: 'trizone_storagenode_impaired{instance="n1:9090",reason="slow-disk"}', values: "0 0 0 0 1 0" }
    alert_rule_test:
      - eval_time: 4m
        alertname: TrizoneNodeImpaired
        exp_alerts: []
  - name: TrizoneLinkBroken fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{job="storagenode",instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_storagenode_info{job="storagenode",instance="n2:9090",name="node-n2",zone="b",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_autoadmin_info{instance="m:9090",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_autoadmin_node_heard{instance="m:9090",name="node-n2",zone="b"}', values: "1x10" }
      - { series: 'trizone_clock_deletions_waiting{instance="r1:9090",process="router at r1:8000",region="us-east-1"}', values: "0x10" }
      - { series: 'trizone_router_isolated{instance="r1:9090"}', values: "1x10" }
      - { series: 'trizone_storagenode_link_broken{instance="n1:9090",source="node-n1",target="node-n2",relayed="false"}', values: "1x10" }
    alert_rule_test:
      - eval_time: 4m
        alertname: TrizoneLinkBroken
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1, source: node-n1, target: node-n2 }
            exp_annotations:
              summary: "us-east-1: node-n1 does not reach node-n2: check the network between them"
              runbook_url: https://docs.example.com/runbook#trizonelinkbroken
          - exp_labels: { severity: ticket, region: us-east-1, source: "router at r1:8000", target: any storage node }
            exp_annotations:
              summary: "us-east-1: router at r1:8000 does not reach any storage node: check the network between them"
              runbook_url: https://docs.example.com/runbook#trizonelinkbroken
  - name: TrizoneLinkBroken stays silent
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{job="storagenode",instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_autoadmin_info{instance="m:9090",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_autoadmin_node_heard{instance="m:9090",name="node-n2",zone="b"}', values: "0x10" }
      - { series: 'trizone_storagenode_link_broken{instance="n1:9090",source="node-n1",target="node-n2",relayed="false"}', values: "1x10" }
    alert_rule_test:
      - eval_time: 4m
        alertname: TrizoneLinkBroken
        exp_alerts: []
  - name: TrizoneFlushSlow fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_flush_seconds_bucket{instance="n1:9090",le="0.2"}', values: "0+0x40" }
      - { series: 'trizone_storagenode_flush_seconds_bucket{instance="n1:9090",le="1.0"}', values: "0+100x40" }
      - { series: 'trizone_storagenode_flush_seconds_bucket{instance="n1:9090",le="+Inf"}', values: "0+100x40" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneFlushSlow
        exp_alerts:
          - exp_labels: { severity: ticket, instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The disk of node-n1 takes 992ms to sync a batch of the log"
              runbook_url: https://docs.example.com/runbook#trizoneflushslow
  - name: TrizoneFlushSlow stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_flush_seconds_bucket{instance="n1:9090",le="0.2"}', values: "0+100x40" }
      - { series: 'trizone_storagenode_flush_seconds_bucket{instance="n1:9090",le="1.0"}', values: "0+100x40" }
      - { series: 'trizone_storagenode_flush_seconds_bucket{instance="n1:9090",le="+Inf"}', values: "0+100x40" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneFlushSlow
        exp_alerts: []
  - name: TrizoneLoopDelayed fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1:9090",process="router-r1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_loop_delay_seconds_max{job="router",instance="r1:9090"}', values: "0.75x30" }
    alert_rule_test:
      - eval_time: 20m
        alertname: TrizoneLoopDelayed
        exp_alerts:
          - exp_labels: { severity: ticket, job: "router", instance: "r1:9090", name: "router-r1", region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: router router-r1 is too busy: its event loop was 750ms late"
              runbook_url: https://docs.example.com/runbook#trizoneloopdelayed
  - name: TrizoneLoopDelayed stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1:9090",process="router-r1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_loop_delay_seconds_max{job="router",instance="r1:9090"}', values: "0.75x3 0.01x30" }
    alert_rule_test:
      - eval_time: 20m
        alertname: TrizoneLoopDelayed
        exp_alerts: []
  - name: TrizoneProcessRestarts fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'process_start_time_seconds{job="storagenode",instance="n1:9090"}', values: "1x2 2x2 3x2 4x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneProcessRestarts
        exp_alerts:
          - exp_labels: { severity: ticket, job: "storagenode", instance: "n1:9090", name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: storagenode node-n1 was started 3 times in 15 minutes"
              runbook_url: https://docs.example.com/runbook#trizoneprocessrestarts
  - name: TrizoneProcessRestarts stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1:9090",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'process_start_time_seconds{job="storagenode",instance="n1:9090"}', values: "1x5 2x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneProcessRestarts
        exp_alerts: []
  - name: TrizoneCertificateDue fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1",process="router-r1",region="us-east-1"}', values: "0x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="r1",use="https"}', values: "600x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="r1",use="https"}', values: "3600x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="r1",use="authority"}', values: "9000x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="r1",use="authority"}', values: "90000x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="c1",use="dax"}', values: "600x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="c1",use="dax"}', values: "3600x70" }
    alert_rule_test:
      - eval_time: 20m
        alertname: TrizoneCertificateDue
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1, use: https }
            exp_annotations:
              summary: "us-east-1: The https certificate of 1 of the processes is due for renewal"
              runbook_url: https://docs.example.com/runbook#trizonecertificatedue
          - exp_labels: { severity: ticket, use: dax }
            exp_annotations:
              summary: "The dax certificate of 1 of the processes is due for renewal"
              runbook_url: https://docs.example.com/runbook#trizonecertificatedue
  - name: TrizoneCertificateDue stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1",process="router-r1",region="us-east-1"}', values: "0x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="r1",use="https"}', values: "600x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="r1",use="https"}', values: "3600x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="r1",use="authority"}', values: "9000x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="r1",use="authority"}', values: "90000x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="c1",use="dax"}', values: "600x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="c1",use="dax"}', values: "3600x70" }
    alert_rule_test:
      - eval_time: 9m
        alertname: TrizoneCertificateDue
        exp_alerts: []
  - name: TrizoneCertificateExpires fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1",process="router-r1",region="us-east-1"}', values: "0x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="r1",use="https"}', values: "600x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="r1",use="https"}', values: "3600x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="r1",use="authority"}', values: "9000x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="r1",use="authority"}', values: "90000x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="c1",use="dax"}', values: "600x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="c1",use="dax"}', values: "3600x70" }
    alert_rule_test:
      - eval_time: 55m
        alertname: TrizoneCertificateExpires
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1, use: https }
            exp_annotations:
              summary: "us-east-1: The https certificate of 1 of the processes is about to expire, or has expired"
              runbook_url: https://docs.example.com/runbook#trizonecertificateexpires
          - exp_labels: { severity: page, use: dax }
            exp_annotations:
              summary: "The dax certificate of 1 of the processes is about to expire, or has expired"
              runbook_url: https://docs.example.com/runbook#trizonecertificateexpires
  - name: TrizoneCertificateExpires stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1",process="router-r1",region="us-east-1"}', values: "0x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="r1",use="https"}', values: "600x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="r1",use="https"}', values: "3600x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="r1",use="authority"}', values: "9000x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="r1",use="authority"}', values: "90000x70" }
      - { series: 'trizone_certificate_due_timestamp_seconds{instance="c1",use="dax"}', values: "600x70" }
      - { series: 'trizone_certificate_expiry_timestamp_seconds{instance="c1",use="dax"}', values: "3600x70" }
    alert_rule_test:
      - eval_time: 49m
        alertname: TrizoneCertificateExpires
        exp_alerts: []
  - name: TrizoneClockWrong fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_offset_seconds{process="a-1",region="us-east-1"}', values: "7200x5" }
      - { series: 'trizone_clock_offset_seconds{process="router at r1:8000",region="us-east-1"}', values: "-90x5" }
    alert_rule_test:
      - eval_time: 3m
        alertname: TrizoneClockWrong
        exp_alerts:
          - exp_labels: { severity: ticket, process: a-1, region: us-east-1 }
            exp_annotations:
              summary: "The clock of a-1 is 2h 0m 0s off the time of us-east-1"
              runbook_url: https://docs.example.com/runbook#trizoneclockwrong
          - exp_labels: { severity: ticket, process: "router at r1:8000", region: us-east-1 }
            exp_annotations:
              summary: "The clock of router at r1:8000 is -1m 30s off the time of us-east-1"
              runbook_url: https://docs.example.com/runbook#trizoneclockwrong
  - name: TrizoneClockWrong stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_offset_seconds{process="a-1",region="us-east-1"}', values: "1.5x5" }
      - { series: 'trizone_clock_offset_seconds{process="b-1",region="us-east-1"}', values: "-1.5x5" }
      - { series: 'trizone_clock_offset_seconds{process="c-1",region="us-east-1"}', values: "0 0 0 7200 0" }
    alert_rule_test:
      - eval_time: 3m
        alertname: TrizoneClockWrong
        exp_alerts: []
  - name: TrizoneNoAgreedTime fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{process="a-1",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_clock_deletions_waiting{process="b-1",region="us-east-1"}', values: "1x10" }
      - { series: 'trizone_clock_deletions_waiting{process="c-1",region="us-east-1"}', values: "0x10" }
    alert_rule_test:
      - eval_time: 6m
        alertname: TrizoneNoAgreedTime
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1 }
            exp_annotations:
              summary: "2 processes of us-east-1 find no two zones that agree on the time, so deletions wait"
              runbook_url: https://docs.example.com/runbook#trizonenoagreedtime
  - name: TrizoneNoAgreedTime stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{process="a-1",region="us-east-1"}', values: "0x3 1x3" }
      - { series: 'trizone_clock_deletions_waiting{process="b-1",region="us-east-1"}', values: "0x10" }
    alert_rule_test:
      - eval_time: 6m
        alertname: TrizoneNoAgreedTime
        exp_alerts: []
  - name: TrizoneAutoAdminWithoutLeader fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_info{instance="a2:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a1:9090"}', values: "0x20" }
      - { series: 'trizone_autoadmin_leads{instance="a2:9090"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneAutoAdminWithoutLeader
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: No member of auto-admin leads: tables cannot be changed and nothing is repaired; reads and writes go on"
              runbook_url: https://docs.example.com/runbook#trizoneautoadminwithoutleader
  - name: TrizoneAutoAdminWithoutLeader stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_info{instance="a2:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a1:9090"}', values: "0x20" }
      - { series: 'trizone_autoadmin_leads{instance="a2:9090"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneAutoAdminWithoutLeader
        exp_alerts: []
  - name: TrizoneCatalogBehind fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_router_info{instance="r1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_catalog_version{instance="a1:9090"}', values: "12x20" }
      - { series: 'trizone_router_catalog_version{job="router",instance="r1:9090"}', values: "10x20" }
      - { series: 'trizone_autoadmin_leads{instance="a1:9090"}', values: "1x30" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneCatalogBehind
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1, job: "router", instance: "r1:9090", name: "r1:9090" }
            exp_annotations:
              summary: "us-east-1: router r1:9090 does not follow changes of tables and placement"
              runbook_url: https://docs.example.com/runbook#trizonecatalogbehind
  - name: TrizoneCatalogBehind stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_router_info{instance="r1:9090",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_catalog_version{instance="a1:9090"}', values: "12x20" }
      - { series: 'trizone_router_catalog_version{job="router",instance="r1:9090"}', values: "10x3 12x20" }
      - { series: 'trizone_autoadmin_leads{instance="a1:9090"}', values: "1x30" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneCatalogBehind
        exp_alerts: []
  - name: TrizoneArchiveLag fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_autoadmin_archive_lag_seconds{instance="a1:9090"}', values: "630x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneArchiveLag
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The archive is 10m 30s behind"
              runbook_url: https://docs.example.com/runbook#trizonearchivelag
  - name: TrizoneArchiveLag stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_autoadmin_archive_lag_seconds{instance="a1:9090"}', values: "20x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneArchiveLag
        exp_alerts: []
  - name: TrizoneBackupOverdue fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_autoadmin_backup_age_seconds{instance="a1:9090"}', values: "93600+60x20" }
      - { series: 'trizone_autoadmin_backup_max_age_seconds{instance="a1:9090"}', values: "93600x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneBackupOverdue
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: No scheduled backup for 1d 2h 15m 0s"
              runbook_url: https://docs.example.com/runbook#trizonebackupoverdue
  - name: TrizoneBackupOverdue stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_autoadmin_backup_age_seconds{instance="a1:9090"}', values: "86400+60x20" }
      - { series: 'trizone_autoadmin_backup_max_age_seconds{instance="a1:9090"}', values: "93600x20" }
      - { series: 'trizone_autoadmin_info{instance="a2:9090",region="without-limit"}', values: "1x20" }
      - { series: 'trizone_autoadmin_backup_age_seconds{instance="a2:9090"}', values: "900000x20" }
      - { series: 'trizone_autoadmin_info{instance="a3:9090",region="without-schedule"}', values: "1x20" }
      - { series: 'trizone_autoadmin_info{instance="a4:9090",region="partial"}', values: "1x20" }
      - { series: 'trizone_autoadmin_backup_age_seconds{instance="a4:9090"}', values: "900000x20" }
      - { series: 'trizone_autoadmin_backup_partial_age_seconds{instance="a4:9090"}', values: "86400x20" }
      - { series: 'trizone_autoadmin_backup_max_age_seconds{instance="a4:9090"}', values: "93600x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneBackupOverdue
        exp_alerts: []
  - name: TrizoneTableBackupOverdue fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_autoadmin_backup_max_age_seconds{instance="a1:9090"}', values: "93600x20" }
      - { series: 'trizone_autoadmin_backup_table_age_seconds{instance="a1:9090",table="carts"}', values: "86400+60x20" }
      - { series: 'trizone_autoadmin_backup_table_age_seconds{instance="a1:9090",table="orders"}', values: "93600+60x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneTableBackupOverdue
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1, table: orders }
            exp_annotations:
              summary: "us-east-1: No backup of orders for 1d 2h 15m 0s"
              runbook_url: https://docs.example.com/runbook#trizonetablebackupoverdue
  - name: TrizoneTableBackupOverdue stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_autoadmin_backup_max_age_seconds{instance="a1:9090"}', values: "93600x20" }
      - { series: 'trizone_autoadmin_backup_table_age_seconds{instance="a1:9090",table="carts"}', values: "86400+60x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneTableBackupOverdue
        exp_alerts: []
  - name: TrizoneBackupQuotaTight fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_autoadmin_catalog_backups_bytes{instance="a1:9090"}', values: "18000x20" }
      - { series: 'trizone_autoadmin_catalog_backups_quota_bytes{instance="a1:9090"}', values: "24000x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneBackupQuotaTight
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: Backups use 75% of their quota in the catalog"
              runbook_url: https://docs.example.com/runbook#trizonebackupquotatight
  - name: TrizoneBackupQuotaTight stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_autoadmin_catalog_backups_bytes{instance="a1:9090"}', values: "17999x20" }
      - { series: 'trizone_autoadmin_catalog_backups_quota_bytes{instance="a1:9090"}', values: "24000x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneBackupQuotaTight
        exp_alerts: []
  - name: TrizoneArchiveDamaged fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_autoadmin_archive_damaged_objects{instance="a1:9090"}', values: "2x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneArchiveDamaged
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: 2 objects in the archive are damaged"
              runbook_url: https://docs.example.com/runbook#trizonearchivedamaged
  - name: TrizoneArchiveDamaged stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1:9090",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_autoadmin_archive_damaged_objects{instance="a1:9090"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneArchiveDamaged
        exp_alerts: []
  - name: TrizoneArchiveFailing fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="admin-1",process="admin-admin-1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_autoadmin_archive_problems{instance="admin-1"}', values: "1x30" }
    alert_rule_test:
      - eval_time: 20m
        alertname: TrizoneArchiveFailing
        exp_alerts:
          - exp_labels: { severity: ticket, instance: "admin-1", region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The archive is missing, full, incomplete or not shared: backups or restores can fail"
              runbook_url: https://docs.example.com/runbook#trizonearchivefailing
  - name: TrizoneArchiveFailing stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="admin-1",process="admin-admin-1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_autoadmin_archive_problems{instance="admin-1"}', values: "0x15 1x15" }
    alert_rule_test:
      - eval_time: 20m
        alertname: TrizoneArchiveFailing
        exp_alerts: []
  - name: TrizoneTableLocked fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="admin-1",process="admin-admin-1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_autoadmin_tables_locked{instance="admin-1"}', values: "1x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneTableLocked
        exp_alerts:
          - exp_labels: { severity: page, instance: "admin-1", region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The key service refuses the key of 1 tables"
              runbook_url: https://docs.example.com/runbook#trizonetablelocked
  - name: TrizoneTableLocked stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="admin-1",process="admin-admin-1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_autoadmin_tables_locked{instance="admin-1"}', values: "0x4 1x5" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneTableLocked
        exp_alerts: []
  - name: TrizoneKeyServiceFailing fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="admin-1",process="admin-admin-1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_autoadmin_key_service_problem{instance="admin-1"}', values: "1x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneKeyServiceFailing
        exp_alerts:
          - exp_labels: { severity: page, instance: "admin-1", region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The key service is unreachable: a storage node that restarts cannot read its tables"
              runbook_url: https://docs.example.com/runbook#trizonekeyservicefailing
  - name: TrizoneKeyServiceFailing stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="admin-1",process="admin-admin-1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_autoadmin_key_service_problem{instance="admin-1"}', values: "0x4 1x5" }
    alert_rule_test:
      - eval_time: 5m
        alertname: TrizoneKeyServiceFailing
        exp_alerts: []
  - name: TrizoneVolumeExposed fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="admin-1",process="admin-admin-1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_autoadmin_volumes_exposed{instance="admin-1"}', values: "3x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneVolumeExposed
        exp_alerts:
          - exp_labels: { severity: ticket, instance: "admin-1", region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: 3 volumes cannot hide the keys of items, so encryption is incomplete or does not begin"
              runbook_url: https://docs.example.com/runbook#trizonevolumeexposed
  - name: TrizoneVolumeExposed stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="admin-1",process="admin-admin-1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_autoadmin_volumes_exposed{instance="admin-1"}', values: "0x9 3x10" }
    alert_rule_test:
      - eval_time: 15m
        alertname: TrizoneVolumeExposed
        exp_alerts: []
  - name: TrizoneRegionLag fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_region_lag_seconds{table="orders",receiving_region="eu-west-1"}', values: "120x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneRegionLag
        exp_alerts:
          - exp_labels: { severity: ticket, table: "orders", receiving_region: "eu-west-1" }
            exp_annotations:
              summary: "eu-west-1 is 2m 0s behind in orders"
              runbook_url: https://docs.example.com/runbook#trizoneregionlag
  - name: TrizoneRegionLag stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_region_lag_seconds{table="orders",receiving_region="eu-west-1"}', values: "2x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneRegionLag
        exp_alerts: []
  - name: TrizoneRegionUnreachable fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_region_unreachable{receiving_region="eu-west-1"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneRegionUnreachable
        exp_alerts:
          - exp_labels: { severity: page, receiving_region: "eu-west-1" }
            exp_annotations:
              summary: "The replicators of eu-west-1 do not answer"
              runbook_url: https://docs.example.com/runbook#trizoneregionunreachable
  - name: TrizoneRegionUnreachable stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_region_unreachable{receiving_region="eu-west-1"}', values: "1x3 0x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneRegionUnreachable
        exp_alerts: []
  - name: TrizoneRegionLinkDown fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_region_link_state{table="orders",receiving_region="eu-west-1",state="held"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneRegionLinkDown
        exp_alerts:
          - exp_labels: { severity: page, table: "orders", receiving_region: "eu-west-1", state: "held" }
            exp_annotations:
              summary: "The link of orders to eu-west-1 is held"
              runbook_url: https://docs.example.com/runbook#trizoneregionlinkdown
  - name: TrizoneRegionLinkDown stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_region_link_state{table="orders",receiving_region="eu-west-1",state="intact"}', values: "0x20" }
      - { series: 'trizone_region_link_state{table="songs",receiving_region="eu-west-1",state="refilling"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneRegionLinkDown
        exp_alerts: []
  - name: TrizoneRegionClockAhead fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_region_parked{table="orders",receiving_region="eu-west-1"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneRegionClockAhead
        exp_alerts:
          - exp_labels: { severity: page, table: "orders", receiving_region: "eu-west-1" }
            exp_annotations:
              summary: "eu-west-1 takes no changes of orders: clocks differ by more than a minute"
              runbook_url: https://docs.example.com/runbook#trizoneregionclockahead
  - name: TrizoneRegionClockAhead stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_region_parked{table="orders",receiving_region="eu-west-1"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneRegionClockAhead
        exp_alerts: []
  - name: TrizoneStrongTableUnavailable fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_journal_has_leader{instance="a",region="eu-west-1",table="accounts"}', values: "0x40" }
      - { series: 'trizone_journal_has_leader{instance="a",region="eu-west-1",table="locks"}', values: "1x40" }
      - { series: 'trizone_journal_trouble{instance="a",region="eu-west-1",table="locks"}', values: "1x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneStrongTableUnavailable
        exp_alerts:
          - exp_labels: { severity: page, region: "eu-west-1", table: "accounts" }
            exp_annotations:
              summary: "eu-west-1 cannot serve or vote for the strong table accounts"
              runbook_url: https://docs.example.com/runbook#trizonestrongtableunavailable
          - exp_labels: { severity: page, region: "eu-west-1", table: "locks" }
            exp_annotations:
              summary: "eu-west-1 cannot serve or vote for the strong table locks"
              runbook_url: https://docs.example.com/runbook#trizonestrongtableunavailable
  - name: TrizoneStrongTableUnavailable stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_journal_has_leader{instance="a",region="eu-west-1",table="accounts"}', values: "1x28 0 0 1x10" }
      - { series: 'trizone_journal_has_leader{instance="standby",region="eu-west-1",table="accounts"}', values: "0x40" }
      - { series: 'trizone_journal_trouble{instance="a",region="eu-west-1",table="accounts"}', values: "0x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneStrongTableUnavailable
        exp_alerts: []
  - name: TrizoneStrongTableRegionSilent fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_journal_silent_regions{instance="a",region="eu-west-1",table="accounts"}', values: "1x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneStrongTableRegionSilent
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu-west-1, table: "accounts" }
            exp_annotations:
              summary: "Seen from eu-west-1: A region of accounts does not answer: the loss of another would stop the table"
              runbook_url: https://docs.example.com/runbook#trizonestrongtableregionsilent
  - name: TrizoneStrongTableRegionSilent stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_journal_silent_regions{instance="a",region="eu-west-1",table="accounts"}', values: "0x27 1x3 0x10" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneStrongTableRegionSilent
        exp_alerts: []
  - name: TrizoneJournalGrows fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_journal_kept_entries{instance="a",region="eu-west-1",table="accounts"}', values: "0+600x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneJournalGrows
        exp_alerts:
          - exp_labels: { severity: ticket, region: "eu-west-1", table: "accounts" }
            exp_annotations:
              summary: "The journal of accounts keeps growing in eu-west-1"
              runbook_url: https://docs.example.com/runbook#trizonejournalgrows
  - name: TrizoneJournalGrows stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_journal_kept_entries{instance="a",region="eu-west-1",table="accounts"}', values: "50000-1000x40" }
      - { series: 'trizone_journal_kept_entries{instance="a",region="eu-west-1",table="locks"}', values: "0+5x40" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizoneJournalGrows
        exp_alerts: []
  - name: TrizoneTriggerLag fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1",process="router-r1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_clock_deletions_waiting{instance="r2",process="router-r2",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_router_trigger_lag_seconds{instance="r1",kind="lambda",table="orders",target="count",mapping="m"}', values: "600x7 stale" }
      - { series: 'trizone_router_trigger_lag_seconds{instance="r2",kind="lambda",table="orders",target="count",mapping="m"}', values: "_x8 600x10" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneTriggerLag
        exp_alerts:
          - exp_labels: { severity: ticket, kind: lambda, table: orders, target: count, mapping: m, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: count is 10m 0s behind the changes of orders"
              runbook_url: https://docs.example.com/runbook#trizonetriggerlag
  - name: TrizoneTriggerLag stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1",process="router-r1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_router_trigger_lag_seconds{instance="r1",kind="lambda",table="orders",target="count",mapping="m"}', values: "0x6 600x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneTriggerLag
        exp_alerts: []
  - name: TrizoneTriggerDropsRecords fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1",process="router-r1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_router_trigger_failures_total{instance="r1",kind="lambda",table="orders",target="count",mapping="m"}', values: "0x5 1x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneTriggerDropsRecords
        exp_alerts:
          - exp_labels: { severity: ticket, kind: lambda, table: orders, target: count, mapping: m, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: Changes of orders were given up and will not reach count"
              runbook_url: https://docs.example.com/runbook#trizonetriggerdropsrecords
  - name: TrizoneTriggerDropsRecords stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_clock_deletions_waiting{instance="r1",process="router-r1",region="us-east-1"}', values: "0x120" }
      - { series: 'trizone_router_trigger_failures_total{instance="r1",kind="lambda",table="orders",target="count",mapping="m"}', values: "7x5 0x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneTriggerDropsRecords
        exp_alerts: []
  - name: TrizoneTriggerUnowned fires
    interval: 1m
    external_labels: { runbook: "https://docs.example.com/runbook" }
    input_series:
      - { series: 'trizone_router_info{instance="r1",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_router_triggers_enabled{instance="r1",kind="lambda"}', values: "3x20" }
      - { series: 'trizone_router_triggers_owned{instance="r1",kind="lambda"}', values: "0x20" }
      - { series: 'trizone_router_info{instance="r2",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_router_triggers_enabled{instance="r2",kind="lambda"}', values: "3x20" }
      - { series: 'trizone_router_triggers_owned{instance="r2",kind="lambda"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneTriggerUnowned
        exp_alerts:
          - exp_labels: { severity: ticket, region: us-east-1, kind: lambda }
            exp_annotations:
              summary: "No router of us-east-1 delivers 3 of its lambda triggers"
              runbook_url: https://docs.example.com/runbook#trizonetriggerunowned
  - name: TrizoneTriggerUnowned stays silent
    interval: 1m
    input_series:
      - { series: 'trizone_router_info{instance="r1",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_router_triggers_enabled{instance="r1",kind="lambda"}', values: "3x20" }
      - { series: 'trizone_router_triggers_owned{instance="r1",kind="lambda"}', values: "1x20" }
      - { series: 'trizone_router_info{instance="r2",region="us-east-1"}', values: "1x20" }
      - { series: 'trizone_router_triggers_enabled{instance="r2",kind="lambda"}', values: "3x20" }
      - { series: 'trizone_router_triggers_owned{instance="r2",kind="lambda"}', values: "2x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneTriggerUnowned
        exp_alerts: []
