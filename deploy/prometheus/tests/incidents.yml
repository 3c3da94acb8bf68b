# Whole situations: outages in which series disappear, several regions, and routine work that must raise no alert.
rule_files: [../trizone.rules.yml]
evaluation_interval: 1m
group_eval_order: [trizone-recorded, trizone-serving, trizone-replicas, trizone-nodes, trizone-control, trizone-regions, trizone-triggers]
tests:
  - name: All routers stop and leave DNS
    interval: 1m
    input_series:
      - { series: 'up{job="router",instance="r1"}', values: "1x5 stale" }
      - { series: 'up{job="router",instance="r2"}', values: "1x5 stale" }
      - { series: 'trizone_router_info{job="router",instance="r1",region="us-east-1"}', values: "1x5 stale" }
      - { series: 'trizone_router_info{job="router",instance="r2",region="us-east-1"}', values: "1x5 stale" }
    alert_rule_test:
      - eval_time: 8m
        alertname: TrizoneNoRouter
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1 }
            exp_annotations:
              summary: "No router answers in us-east-1: clients cannot connect"
              runbook_url: docs/using/alerts.md#trizonenorouter
      - eval_time: 65m
        alertname: TrizoneNoRouter
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1 }
            exp_annotations:
              summary: "No router answers in us-east-1: clients cannot connect"
              runbook_url: docs/using/alerts.md#trizonenorouter
      - eval_time: 20m
        alertname: TrizoneRouterDown
        exp_alerts:
          - exp_labels: { severity: ticket, job: router, instance: r1, name: "r1", region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: Router r1 does not answer"
              runbook_url: docs/using/alerts.md#trizonerouterdown
          - exp_labels: { severity: ticket, job: router, instance: r2, name: "r2", region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: Router r2 does not answer"
              runbook_url: docs/using/alerts.md#trizonerouterdown
  - name: One router stops and leaves DNS
    interval: 1m
    input_series:
      - { series: 'up{job="router",instance="r1"}', values: "1x5 stale" }
      - { series: 'up{job="router",instance="r2"}', values: "1x40" }
    alert_rule_test:
      - eval_time: 20m
        alertname: TrizoneRouterDown
        exp_alerts:
          - exp_labels: { severity: ticket, job: router, instance: r1, name: "r1" }
            exp_annotations:
              summary: "Router r1 does not answer"
              runbook_url: docs/using/alerts.md#trizonerouterdown
      - { eval_time: 20m, alertname: TrizoneNoRouter, exp_alerts: [] }
  - name: A router is replaced by one with another address
    interval: 1m
    input_series:
      - { series: 'up{job="router",instance="r1"}', values: "1x20 stale" }
      - { series: 'up{job="router",instance="r2"}', values: "_x20 1x20" }
    alert_rule_test:
      - { eval_time: 25m, alertname: TrizoneRouterDown, exp_alerts: [] }
  - name: All storage nodes stop
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions{instance="a1"}', values: "6x40" }
      - { series: 'trizone_storagenode_info{instance="n1",region="us-east-1"}', values: "1x5 stale" }
      - { series: 'trizone_storagenode_leaders_serving{instance="n1"}', values: "6x5 stale" }
      - { series: 'trizone_storagenode_replicas{instance="n1"}', values: "18x5 stale" }
    alert_rule_test:
      - { eval_time: 5m, alertname: TrizonePartitionWithoutLeader, exp_alerts: [] }
      - eval_time: 7m
        alertname: TrizonePartitionWithoutLeader
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1 }
            exp_annotations:
              summary: "6 partitions of us-east-1 have no leader that serves"
              runbook_url: docs/using/alerts.md#trizonepartitionwithoutleader
      - eval_time: 20m
        alertname: TrizoneReplicaMissing
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1 }
            exp_annotations:
              summary: "18 replicas of us-east-1 are nowhere"
              runbook_url: docs/using/alerts.md#trizonereplicamissing
  - name: One of two regions disappears
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions{instance="a1"}', values: "9x40" }
      - { series: 'trizone_storagenode_info{instance="n1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_leaders_serving{instance="n1"}', values: "9x40" }
      - { series: 'trizone_router_info{instance="r1",region="us-east-1"}', values: "1x40" }
      - { series: 'up{job="router",instance="r1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_info{instance="a2",region="eu-west-1"}', values: "1x5 stale" }
      - { series: 'trizone_autoadmin_leads{instance="a2"}', values: "1x5 stale" }
      - { series: 'trizone_autoadmin_partitions{instance="a2"}', values: "6x5 stale" }
      - { series: 'trizone_storagenode_info{instance="n2",region="eu-west-1"}', values: "1x5 stale" }
      - { series: 'trizone_storagenode_leaders_serving{instance="n2"}', values: "6x5 stale" }
      - { series: 'trizone_router_info{instance="r2",region="eu-west-1"}', values: "1x5 stale" }
    alert_rule_test:
      - eval_time: 30m
        alertname: TrizonePartitionWithoutLeader
        exp_alerts:
          - exp_labels: { severity: page, region: eu-west-1 }
            exp_annotations:
              summary: "6 partitions of eu-west-1 have no leader that serves"
              runbook_url: docs/using/alerts.md#trizonepartitionwithoutleader
      - eval_time: 30m
        alertname: TrizoneNoRouter
        exp_alerts:
          - exp_labels: { severity: page, region: eu-west-1 }
            exp_annotations:
              summary: "No router answers in eu-west-1: clients cannot connect"
              runbook_url: docs/using/alerts.md#trizonenorouter
      - eval_time: 30m
        alertname: TrizoneAutoAdminWithoutLeader
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu-west-1 }
            exp_annotations:
              summary: "eu-west-1: No member of auto-admin leads: tables cannot be changed and nothing is repaired; reads and writes go on"
              runbook_url: docs/using/alerts.md#trizoneautoadminwithoutleader
  - name: Auto-admin has no leader in one region, and a node stops there later
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_info{instance="a2",region="eu-west-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a2"}', values: "0x40" }
      - { series: 'trizone_autoadmin_nodes_known{instance="a2"}', values: "2x40" }
      - { series: 'trizone_autoadmin_nodes_live{instance="a2"}', values: "0x40" }
      - { series: 'trizone_storagenode_info{instance="n1",region="eu-west-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_info{instance="n2",region="eu-west-1"}', values: "1x15 stale" }
    alert_rule_test:
      - eval_time: 10m
        alertname: TrizoneAutoAdminWithoutLeader
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu-west-1 }
            exp_annotations:
              summary: "eu-west-1: No member of auto-admin leads: tables cannot be changed and nothing is repaired; reads and writes go on"
              runbook_url: docs/using/alerts.md#trizoneautoadminwithoutleader
      - { eval_time: 10m, alertname: TrizoneNodeMissing, exp_alerts: [] }
      - eval_time: 20m
        alertname: TrizoneNodeMissing
        exp_alerts:
          - exp_labels: { severity: page, region: eu-west-1 }
            exp_annotations:
              summary: "1 storage nodes of eu-west-1 do not report: one more in another zone may stop partitions"
              runbook_url: docs/using/alerts.md#trizonenodemissing
  - name: An isolated auto-admin still lists deleted partitions
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions{instance="a1"}', values: "6x40" }
      - { series: 'trizone_autoadmin_info{instance="a2",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a2"}', values: "0x40" }
      - { series: 'trizone_autoadmin_partitions{instance="a2"}', values: "9x40" }
      - { series: 'trizone_storagenode_info{instance="n1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_leaders_serving{instance="n1"}', values: "6x40" }
    alert_rule_test:
      - { eval_time: 10m, alertname: TrizonePartitionWithoutLeader, exp_alerts: [] }
  - name: Two healthy regions have their own catalogs, logs and elections
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_catalog_version{instance="a1"}', values: "40x40" }
      - { series: 'trizone_autoadmin_partitions{instance="a1"}', values: "4x40" }
      - { series: 'trizone_autoadmin_info{instance="a2",region="eu-west-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a2"}', values: "1x40" }
      - { series: 'trizone_autoadmin_catalog_version{instance="a2"}', values: "12x40" }
      - { series: 'trizone_autoadmin_partitions{instance="a2"}', values: "4x40" }
      - { series: 'trizone_router_info{instance="r1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_router_catalog_version{instance="r1"}', values: "40x40" }
      - { series: 'trizone_router_info{instance="r2",region="eu-west-1"}', values: "1x40" }
      - { series: 'trizone_router_catalog_version{instance="r2"}', values: "12x40" }
      - { series: 'trizone_storagenode_info{instance="n1",name="node-n1",zone="a",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_catalog_version{instance="n1"}', values: "40x40" }
      - { series: 'trizone_storagenode_elections_won_total{instance="n1"}', values: "0+1x40" }
      - { series: 'trizone_storagenode_info{instance="n2",name="node-n2",zone="a",region="eu-west-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_catalog_version{instance="n2"}', values: "12x40" }
      - { series: 'trizone_storagenode_elections_won_total{instance="n2"}', values: "0+1x40" }
      - { series: 'trizone_storagenode_replica_last_position{instance="n1",table="orders",partition="7"}', values: "50000x40" }
      - { series: 'trizone_storagenode_replica_last_position{instance="n2",table="orders",partition="7"}', values: "100x40" }
    alert_rule_test:
      - { eval_time: 30m, alertname: TrizoneCatalogBehind, exp_alerts: [] }
      - { eval_time: 30m, alertname: TrizoneReplicationLag, exp_alerts: [] }
      - { eval_time: 30m, alertname: TrizoneLeadersMove, exp_alerts: [] }
  - name: The catalog changes between scrapes during a repair
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_catalog_version{instance="a1"}', values: "12+10x40" }
      - { series: 'trizone_storagenode_info{instance="n1",name="node-n1",zone="a",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_catalog_version{instance="n1"}', values: "11+10x40" }
    alert_rule_test:
      - { eval_time: 20m, alertname: TrizoneCatalogBehind, exp_alerts: [] }
  - name: A busy region does not hide the errors of a quiet one
    interval: 1m
    input_series:
      - { series: 'trizone_router_info{instance="r1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_router_info{instance="r2",region="eu-west-1"}', values: "1x40" }
      - { series: 'trizone_router_requests_total{instance="r1",status="200"}', values: "0+1000000x40" }
      - { series: 'trizone_router_requests_total{instance="r2",status="503"}', values: "0+100x40" }
    alert_rule_test:
      - eval_time: 20m
        alertname: TrizoneErrorBudgetBurnsFast
        exp_alerts:
          - exp_labels: { severity: page, region: eu-west-1 }
            exp_annotations:
              summary: "eu-west-1: Two per cent of a month's errors (99.99 % availability) happened within an hour"
              runbook_url: docs/using/alerts.md#trizoneerrorbudgetburnsfast
  - name: The first errors of a kind all arrive between two scrapes
    interval: 1m
    input_series:
      - { series: 'trizone_router_info{instance="r1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_router_requests_total{instance="r1",status="200"}', values: "0+1700x40" }
      - { series: 'trizone_router_requests_total{instance="r1",status="503"}', values: "_x30 3000x10" }
    alert_rule_test:
      - eval_time: 32m
        alertname: TrizoneErrorBudgetBurnsFast
        exp_alerts:
          - exp_labels: { severity: page, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: Two per cent of a month's errors (99.99 % availability) happened within an hour"
              runbook_url: docs/using/alerts.md#trizoneerrorbudgetburnsfast
      - { eval_time: 39m, alertname: TrizoneErrorBudgetBurnsFast, exp_alerts: [] }
  - name: A new Prometheus finds old errors
    interval: 1m
    input_series:
      - { series: 'trizone_router_info{instance="r1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_router_requests_total{instance="r1",status="200"}', values: "900000+1700x40" }
      - { series: 'trizone_router_requests_total{instance="r1",status="503"}', values: "3000x40" }
    alert_rule_test:
      - { eval_time: 2m, alertname: TrizoneErrorBudgetBurnsFast, exp_alerts: [] }
      - { eval_time: 6m, alertname: TrizoneErrorBudgetBurnsFast, exp_alerts: [] }
  - name: One burst moves every leader almost four times
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions{instance="a1"}', values: "36x40" }
      - { series: 'trizone_storagenode_info{instance="n1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_elections_won_total{instance="n1"}', values: "0x10 67 134x30" }
    alert_rule_test:
      - { eval_time: 18m, alertname: TrizoneLeadersMove, exp_alerts: [] }
      - { eval_time: 20m, alertname: TrizoneLeadersMove, exp_alerts: [] }
      - { eval_time: 28m, alertname: TrizoneLeadersMove, exp_alerts: [] }
  - name: A long rolling upgrade keeps moving leaders
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_leads{instance="a1"}', values: "1x40" }
      - { series: 'trizone_autoadmin_partitions{instance="a1"}', values: "36x40" }
      - { series: 'trizone_storagenode_info{instance="n1",region="us-east-1"}', values: "1x40" }
      - { series: 'trizone_storagenode_elections_won_total{instance="n1"}', values: "0+20x40" }
      - { series: 'trizone_storagenode_info{instance="n2",region="us-east-1"}', values: "1x40" }
      - { series: 'process_start_time_seconds{job="storagenode",instance="n1"}', values: "0x9 600x30" }
      - { series: 'process_start_time_seconds{job="storagenode",instance="n2"}', values: "0x19 1200x20" }
    alert_rule_test:
      - { eval_time: 30m, alertname: TrizoneLeadersMove, exp_alerts: [] }
  - name: A bulk load takes 13 GB in ten minutes, on a new and on an old Prometheus
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_info{instance="n2",name="node-n2",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_disk_free_bytes{instance="n1"}', values: "60e9-13e8x10 47e9x100" }
      - { series: 'trizone_storagenode_disk_free_bytes{instance="n2"}', values: "60e9x60 60e9-13e8x10 47e9x50" }
    alert_rule_test:
      - { eval_time: 8m, alertname: TrizoneDiskNearlyFull, exp_alerts: [] }
      - { eval_time: 20m, alertname: TrizoneDiskNearlyFull, exp_alerts: [] }
      - { eval_time: 40m, alertname: TrizoneDiskNearlyFull, exp_alerts: [] }
      - { eval_time: 80m, alertname: TrizoneDiskNearlyFull, exp_alerts: [] }
      - { eval_time: 100m, alertname: TrizoneDiskNearlyFull, exp_alerts: [] }
      - { eval_time: 20m, alertname: TrizoneDiskFillsWithinADay, exp_alerts: [] }
      - { eval_time: 50m, alertname: TrizoneDiskFillsWithinADay, exp_alerts: [] }
      - { eval_time: 80m, alertname: TrizoneDiskFillsWithinADay, exp_alerts: [] }
      - { eval_time: 110m, alertname: TrizoneDiskFillsWithinADay, exp_alerts: [] }
  - name: A nearly full disk needs no trend
    interval: 1m
    input_series:
      - { series: 'trizone_storagenode_info{instance="n1",name="node-n1",zone="a",region="us-east-1"}', values: "1x120" }
      - { series: 'trizone_storagenode_disk_free_bytes{instance="n1"}', values: "4e9x10" }
    alert_rule_test:
      - eval_time: 6m
        alertname: TrizoneDiskNearlyFull
        exp_alerts:
          - exp_labels: { severity: ticket, instance: n1, name: "node-n1", zone: a, region: us-east-1 }
            exp_annotations:
              summary: "us-east-1: The disk of node-n1 is nearly full, or will be within four hours"
              runbook_url: docs/using/alerts.md#trizonedisknearlyfull
  - name: Node a-2 is removed on purpose, b-1 falls silent, then auto-admin and a-1 leave DNS
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1",region="east"}', values: "1x10 stale" }
      - { series: 'trizone_autoadmin_partitions{instance="a1"}', values: "3x10 stale" }
      - { series: 'trizone_autoadmin_node_heard{instance="a1",name="a-1",zone="a"}', values: "1x10 stale" }
      - { series: 'trizone_autoadmin_node_heard{instance="a1",name="a-2",zone="a"}', values: "1x2 stale" }
      - { series: 'trizone_autoadmin_node_heard{instance="a1",name="b-1",zone="b"}', values: "1x5 0x4 stale" }
      - { series: 'trizone_storagenode_info{instance="n1",region="east",name="a-1",zone="a"}', values: "1x12 stale" }
      - { series: 'trizone_storagenode_info{instance="n2",region="east",name="a-2",zone="a"}', values: "1x2 stale" }
      - { series: 'up{job="storagenode",instance="n2"}', values: "1x2 0x30" }
      - { series: 'trizone_storagenode_info{instance="n3",region="east",name="b-1",zone="b"}', values: "1x30" }
      - { series: 'trizone_autoadmin_info{instance="a2",region="west"}', values: "1x30" }
      - { series: 'trizone_autoadmin_node_heard{instance="a2",name="a-1",zone="a"}', values: "1x30" }
      - { series: 'trizone_storagenode_info{instance="m1",region="west",name="a-1",zone="a"}', values: "1x30" }
    promql_expr_test:
      - expr: node:trizone:up or instance:trizone:down
        eval_time: 25m
        exp_samples:
          - { labels: 'node:trizone:up{region="east",zone="a",name="a-1"}', value: 0 }
          - { labels: 'node:trizone:up{region="east",zone="b",name="b-1"}', value: 1 }
          - { labels: 'node:trizone:up{region="west",zone="a",name="a-1"}', value: 1 }
    alert_rule_test:
      - { eval_time: 6m, alertname: TrizoneNodeMissing, exp_alerts: [] }
      - eval_time: 9m
        alertname: TrizoneNodeMissing
        exp_alerts:
          - exp_labels: { severity: page, region: east, zone: b, name: b-1 }
            exp_annotations:
              summary: "Storage node b-1 in b of east does not report: one more in another zone may stop partitions"
              runbook_url: docs/using/alerts.md#trizonenodemissing
      - eval_time: 25m
        alertname: TrizoneNodeMissing
        exp_alerts:
          - exp_labels: { severity: page, region: east, zone: a, name: a-1 }
            exp_annotations:
              summary: "Storage node a-1 in a of east does not report: one more in another zone may stop partitions"
              runbook_url: docs/using/alerts.md#trizonenodemissing
  - name: The leaders of sealed partitions do not hide a missing one
    interval: 1m
    input_series:
      - { series: 'trizone_autoadmin_info{instance="a1",region="east"}', values: "1x3" }
      - { series: 'trizone_autoadmin_partitions{instance="a1"}', values: "4x3" }
      - { series: 'trizone_autoadmin_partitions_sealed{instance="a1"}', values: "2x3" }
      - { series: 'trizone_storagenode_info{instance="n1",region="east"}', values: "1x3" }
      - { series: 'trizone_storagenode_leaders_serving{instance="n1"}', values: "5x3" }
    promql_expr_test:
      - expr: sum(region:trizone_partitions_leaderless:count)
        eval_time: 2m
        exp_samples: [{ labels: "{}", value: 1 }]
  - name: Calls wait without answers in one region, while another is idle and a third is busy
    interval: 1m
    input_series:
      - { series: 'trizone_router_info{instance="r1",region="stalled"}', values: "1x3" }
      - { series: 'trizone_router_calls_retrying{instance="r1"}', values: "8x3" }
      - { series: 'trizone_router_requests_total{instance="r1",status="200"}', values: "90x3" }
      - { series: 'trizone_router_info{instance="r2",region="idle"}', values: "1x3" }
      - { series: 'trizone_router_calls_retrying{instance="r2"}', values: "0x3" }
      - { series: 'trizone_router_requests_total{instance="r2",status="200"}', values: "90x3" }
      - { series: 'trizone_router_info{instance="r3",region="busy"}', values: "1x3" }
      - { series: 'trizone_router_calls_retrying{instance="r3"}', values: "8x3" }
      - { series: 'trizone_router_requests_total{instance="r3",status="200"}', values: "0+90x3" }
    promql_expr_test:
      - expr: region:trizone_stalled:info
        eval_time: 3m
        exp_samples: [{ labels: 'region:trizone_stalled:info{region="stalled"}', value: 1 }]
