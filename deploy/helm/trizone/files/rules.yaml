# Made by tools/kubernetes_rules.py from deploy/prometheus/*rules*.yml: change those, then `make generated`.
groups:
  - name: trizone-recorded
    rules:
      # The region of each process.
      - record: instance:trizone:info
        expr: >-
          topk by (instance) (1, group by (instance, region) ({__name__=~"trizone_(router|storagenode|autoadmin)_info"}))
      # Only the leader of auto-admin is sure to have the current catalog and the reports of the nodes.
      - record: instance:trizone_autoadmin_leader:info
        expr: instance:trizone:info and on (instance) trizone_autoadmin_leads == 1
      # Sealed partitions have leaders and replicas too, which would otherwise hide missing ones.
      - record: instance:trizone_partitions:sum
        expr: sum by (instance) ({__name__=~"trizone_autoadmin_partitions(_sealed)?"})
      - record: region:trizone_partitions:max
        expr: >-
          max by (region) (instance:trizone_partitions:sum * on (instance) group_left (region) instance:trizone_autoadmin_leader:info)
          or max by (region) (instance:trizone_partitions:sum * on (instance) group_left (region) instance:trizone:info)
      # Outlives auto-admin by a day, so that a region that disappears still raises alerts.
      - record: region:trizone_partitions:last1d
        expr: last_over_time(region:trizone_partitions:max[1d])
      - record: region:trizone_routers:count
        expr: count by (region) (trizone_router_info)
      - record: region:trizone_requests:rate5m
        expr: >-
          sum by (region) (rate(trizone_router_requests_total[5m]) * on (instance) group_left (region) instance:trizone:info)
      # rate() misses the first value of a series, so a series that is new on a known router counts in full.
      - record: region:trizone_errors:rate5m
        expr: >-
          sum by (region) ((
          ((trizone_router_requests_total{status=~"5.."} unless trizone_router_requests_total offset 5m)
          and on (instance) trizone_router_requests_total offset 5m) / 300
          or rate(trizone_router_requests_total{status=~"5.."}[5m])
          ) * on (instance) group_left (region) instance:trizone:info)

      # The name of each process. One that does not answer keeps its last name, or else goes by its address. Two
      # containers may seem to share an address for a moment, and topk keeps that from failing the joins.
      - record: instance:trizone:name
        expr: >-
          topk by (instance) (1, group by (job, instance, region, zone, name) (
          trizone_storagenode_info
          or on (instance) label_replace(trizone_clock_deletions_waiting, "name", "$1", "process", "(.*)")
          or on (instance) label_replace({__name__=~"trizone_(router|autoadmin)_info"}, "name", "$1", "instance", "(.*)")
          or on (instance) (instance:trizone:name and on (job, instance) up)
          or on (instance) label_replace(up{job="cache"}, "name", "cache at $1", "instance", "(.*)")
          or on (instance) label_replace(up{job=~"router|storagenode|autoadmin|replicator"}, "name", "$1", "instance", "(.*)")))
      - record: region:trizone:info
        expr: group by (region) (instance:trizone:info{region!=""} or region:trizone_partitions:last1d)
      - record: job:trizone_processes:count
        expr: count by (region, job) (instance:trizone:name and on (job, instance) up == 1)
      # Processes other than storage nodes. DNS discovery drops a stopped one together with its `up`. That counts for an
      # hour, unless another one replaces it.
      - record: instance:trizone:down
        expr: >-
          instance:trizone:name{job!="storagenode"} and on (job, instance) up == 0
          or ((last_over_time(instance:trizone:name{job!="storagenode"}[2m]) or instance:trizone:down)
          and on (job, instance) last_over_time(up[1h]) unless on (job, instance) up
          and on (region, job) last_over_time(job:trizone_processes:count[1h])
          unless on (region, job) job:trizone_processes:count >= quantile_over_time(0.9, job:trizone_processes:count[1h]))
      - record: node:trizone:heard
        expr: >-
          min by (region, zone, name) (trizone_autoadmin_node_heard * on (instance) group_left (region) instance:trizone:info)
      # 1 or 0 for each node of the catalog: it is not silent, and Prometheus reaches it. While auto-admin has no leader,
      # the rule takes the list of nodes from its own last result, so removed nodes stay away.
      - record: node:trizone:up
        expr: >-
          (node:trizone:heard or on (region) group by (region, zone, name) (node:trizone:up))
          and on (region, zone, name) trizone_storagenode_info
          or 0 * (node:trizone:heard or on (region) node:trizone:up) and on (region) region:trizone:info
      # The series of a target that has left discovery last for two more scrapes, so nodes that are down are left out.
      - record: zone:trizone_leaders_serving:sum
        expr: >-
          sum by (region, zone) (trizone_storagenode_leaders_serving
          * on (instance) group_left (region, zone, name) instance:trizone:name
          unless on (region, zone, name) node:trizone:up == 0)
          or 0 * count by (region, zone) (node:trizone:up)
      - record: region:trizone_partitions_leaderless:count
        expr: >-
          clamp_min(region:trizone_partitions:last1d - sum by (region) (zone:trizone_leaders_serving:sum)
          or region:trizone_partitions:last1d, 0)
      # A node that is down answers no heartbeats either, but then no link is at fault.
      - record: link:trizone:broken
        expr: >-
          group by (region, source, target) (trizone_storagenode_link_broken
          * on (instance) group_left (region) instance:trizone:info)
          and on (region, target) label_replace(node:trizone:up == 1, "target", "$1", "name", "(.*)")
          or group by (region, source, target) (label_replace(label_replace(
          (trizone_router_isolated == 1) * on (instance) group_left (region, name) instance:trizone:name,
          "source", "$1", "name", "(.*)"), "target", "any storage node", "", ""))
          and on (region) node:trizone:up == 1
      - record: status:trizone_requests:irate
        expr: >-
          sum by (region, status) (irate(trizone_router_requests_total[2m])
          * on (instance) group_left (region) instance:trizone:info) > 0
      # Calls are retried and nothing is answered. The errors only follow when the routers give up, after 25 s.
      - record: region:trizone_stalled:info
        expr: >-
          group by (region) ((trizone_router_calls_retrying > 0 and trizone_router_calls_retrying offset 5s > 0)
          * on (instance) group_left (region) instance:trizone:info) unless on (region) status:trizone_requests:irate

  - name: trizone-serving
    rules:
      - alert: TrizonePartitionWithoutLeader
        expr: >-
          (region:trizone_partitions:last1d
          - sum by (region) (trizone_storagenode_leaders_serving * on (instance) group_left (region) instance:trizone:info)
          or region:trizone_partitions:last1d) > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.region }} have no leader that serves"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonepartitionwithoutleader'
      - alert: TrizoneNoRouter
        expr: >-
          last_over_time(region:trizone_routers:count[1d]) unless region:trizone_routers:count
          or on () absent(up{job="router"} == 1)
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "No router answers{{ with $labels.region }} in {{ . }}{{ end }}: clients cannot connect"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonenorouter'
      - alert: TrizoneErrorBudgetBurnsFast
        expr: >-
          region:trizone_errors:rate5m / region:trizone_requests:rate5m > 14.4 * 0.0001
          and
          sum_over_time(region:trizone_errors:rate5m[1h]) / sum_over_time(region:trizone_requests:rate5m[1h]) > 14.4 * 0.0001
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}Two per cent of a month's errors (99.99 % availability) happened within an hour"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneerrorbudgetburnsfast'
      - alert: TrizoneErrorBudgetBurnsSlowly
        expr: >-
          sum_over_time(region:trizone_errors:rate5m[30m]) / sum_over_time(region:trizone_requests:rate5m[30m]) > 6 * 0.0001
          and
          sum_over_time(region:trizone_errors:rate5m[6h]) / sum_over_time(region:trizone_requests:rate5m[6h]) > 6 * 0.0001
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}Five per cent of a month's errors (99.99 % availability) happened within six hours"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneerrorbudgetburnsslowly'
      - alert: TrizoneRequestsSlow
        expr: >-
          histogram_quantile(0.99, sum by (region, le) (
          rate(trizone_router_request_seconds_bucket[5m]) * on (instance) group_left (region) instance:trizone:info)) > 0.5
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}One request in a hundred takes longer than {{ $value | humanizeDuration }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonerequestsslow'
      - alert: TrizoneOverloaded
        expr: >-
          (sum by (instance) (rate(trizone_router_overload_refusals_total[2m])) > 0)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}Router {{ $labels.name }} refuses requests for overload"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneoverloaded'
      - alert: TrizoneRouterDown
        expr: instance:trizone:down{job="router"}
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}Router {{ $labels.name }} does not answer"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonerouterdown'
      - alert: TrizoneSignaturesRefused
        expr: >-
          sum by (region, error) (
          rate(trizone_router_auth_refusals_total[5m]) * on (instance) group_left (region) instance:trizone:info) > 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $value | humanize }} requests a second are refused with {{ $labels.error }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonesignaturesrefused'

  - name: trizone-replicas
    rules:
      # While auto-admin has no leader, the nodes that Prometheus reaches stand in for the nodes that report.
      # The count is for nodes that only other nodes hear.
      - alert: TrizoneNodeMissing
        expr: >-
          (node:trizone:heard or node:trizone:up) == 0 or on (region)
          (max by (region) ((trizone_autoadmin_nodes_known - trizone_autoadmin_nodes_live)
          * on (instance) group_left (region) instance:trizone_autoadmin_leader:info)
          or max by (region) (trizone_autoadmin_nodes_known * on (instance) group_left (region) instance:trizone:info)
          - count by (region) (trizone_storagenode_info)) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ if $labels.name }}Storage node {{ $labels.name }} in {{ $labels.zone }} of {{ $labels.region }} does{{ else }}{{ $value }} storage nodes of {{ $labels.region }} do{{ end }} not report: one more in another zone may stop partitions"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonenodemissing'
      - alert: TrizoneReplicaMissing
        expr: >-
          (3 * region:trizone_partitions:last1d
          - sum by (region) (trizone_storagenode_replicas * on (instance) group_left (region) instance:trizone:info)
          or 3 * region:trizone_partitions:last1d) > 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} replicas of {{ $labels.region }} are nowhere"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonereplicamissing'
      - alert: TrizonePartitionDegraded
        expr: >-
          max by (region) (trizone_autoadmin_partitions_degraded
          * on (instance) group_left (region) instance:trizone:info) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $value }} partitions want a replica on a live node"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonepartitiondegraded'
      - alert: TrizoneRepairStalled
        expr: >-
          max by (region, partition, target) (trizone_autoadmin_repair_stalled_seconds
          * on (instance) group_left (region) instance:trizone:info) > 120
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}the rebuild of partition {{ $labels.partition }} on {{ $labels.target }} stands still"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonerepairstalled'
      - alert: TrizoneZoneShared
        expr: >-
          max by (region) (trizone_autoadmin_partitions_sharing_zone
          * on (instance) group_left (region) instance:trizone:info) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $value }} partitions have two replicas in one zone, as another zone has no node left"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonezoneshared'
      - alert: TrizoneRebuildTakesLong
        expr: >-
          (trizone_storagenode_replicas_without_state > 0)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $value }} replicas on {{ $labels.name }} wait for a snapshot"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonerebuildtakeslong'
      - alert: TrizoneReplicationLag
        expr: >-
          (max by (region, table, index, partition)
          (trizone_storagenode_replica_last_position * on (instance) group_left (region) instance:trizone:info)
          - on (region, table, index, partition) group_right ()
          (trizone_storagenode_replica_last_position * on (instance) group_left (region) instance:trizone:info) > 10000)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}Partition {{ $labels.partition }} of {{ $labels.table }} lacks {{ $value }} entries on {{ $labels.name }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonereplicationlag'
      - alert: TrizoneApplyLag
        expr: >-
          (trizone_storagenode_apply_lag_positions > 10000)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $labels.name }} has not applied {{ $value }} entries of its log"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneapplylag'
      # Restarts move leaders on purpose. `for` is longer than the window, so a single burst never fires.
      - alert: TrizoneLeadersMove
        expr: >-
          sum by (region) (increase(trizone_storagenode_elections_won_total[10m])
          * on (instance) group_left (region) instance:trizone:info) > 3 * region:trizone_partitions:last1d
          unless on (region)
          (time() - process_start_time_seconds{job="storagenode"} < 600) * on (instance) group_left (region) instance:trizone:info
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}Leaders changed {{ $value | humanize }} times in ten minutes"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneleadersmove'
      - alert: TrizoneScrubMismatch
        expr: >-
          (increase(trizone_storagenode_scrub_mismatches_total[15m]) > 0)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The scrub on {{ $labels.name }} found rows that are not what was written ({{ $labels.kind }})"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonescrubmismatch'
      - alert: TrizoneScrubOverdue
        expr: >-
          (trizone_storagenode_scrub_oldest_age_seconds > 3 * 86400 > 2 * trizone_storagenode_scrub_interval_seconds)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}A replica on {{ $labels.name }} was last checked for damage {{ $value | humanizeDuration }} ago"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonescruboverdue'
      - alert: TrizoneReplicaBeyondRepair
        expr: >-
          (trizone_storagenode_replicas_beyond_repair > 0)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $value }} replicas on {{ $labels.name }} are damaged, and no other one is whole"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonereplicabeyondrepair'
      - alert: TrizoneUnforeseenError
        expr: >-
          min by (region, table, index, partition, work)
          (trizone_storagenode_error_position * on (instance) group_left (region) instance:trizone:info)
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}Table {{ $labels.table }}{{ with $labels.index }}/{{ . }}{{ end }} has an unforeseen error in {{ $labels.work }} at position {{ $value | printf `%.0f` }} of partition {{ $labels.partition }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneunforeseenerror'
      - alert: TrizoneReplicaNotWorking
        expr: >-
          (trizone_storagenode_replicas_not_working > 0)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $value }} replicas on {{ $labels.name }} are {{ $labels.state }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonereplicanotworking'
      - alert: TrizoneNodeDataUnusable
        expr: >-
          (trizone_autoadmin_nodes_failed > 0 and on (instance) trizone_autoadmin_leads == 1)
          * on (instance) group_left (region) instance:trizone:name
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $value }} processes have stopped because of their data; trizone status has the remedy"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonenodedataunusable'
      - alert: TrizoneIndexLag
        expr: >-
          max by (region, table, index)
          (trizone_storagenode_index_lag_seconds * on (instance) group_left (region) instance:trizone:info) > 60
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}Index {{ $labels.index }} of {{ $labels.table }} is {{ $value | humanizeDuration }} behind"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneindexlag'

  - name: trizone-nodes
    rules:
      # The trend must hold both now and half an hour ago. That rules out a short bulk load and a new Prometheus.
      - alert: TrizoneDiskNearlyFull
        expr: >-
          (trizone_storagenode_disk_free_bytes < 5e9
          or (predict_linear(trizone_storagenode_disk_free_bytes[1h], 4 * 3600) < 0
          and predict_linear(trizone_storagenode_disk_free_bytes[15m], 4 * 3600) < 0
          and predict_linear(trizone_storagenode_disk_free_bytes[15m] offset 30m, 4 * 3600) < 0))
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The disk of {{ $labels.name }} is nearly full, or will be within four hours"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonedisknearlyfull'
      # The table is looked up for the summary. As a label, each change of it would begin the alert again.
      - alert: TrizoneDiskFillsWithinADay
        expr: >-
          (predict_linear(trizone_storagenode_disk_free_bytes[1h], 24 * 3600) < 0
          and predict_linear(trizone_storagenode_disk_free_bytes[15m], 24 * 3600) < 0
          and predict_linear(trizone_storagenode_disk_free_bytes[15m] offset 30m, 24 * 3600) < 0)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: >-
            {{ with $labels.region }}{{ . }}: {{ end }}The disk of {{ $labels.name }} will be full within a day
            {{- with printf "topk(1, deriv(trizone_storagenode_table_stored_bytes{instance=%q}[1h]) * 3600 > 0)" $labels.instance | query }};
            table {{ . | first | label "table" }} grows fastest, by {{ . | first | value | humanize }}B an hour{{ end }}
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonediskfillswithinaday'
      - alert: TrizoneTableFillsDisk
        expr: >-
          (trizone_storagenode_blamed_tables > 0)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}A table fills the disk of {{ $labels.name }}, and its growing writes may be refused"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonetablefillsdisk'
      - alert: TrizoneWritesRefused
        expr: >-
          (trizone_storagenode_disk_short_of_space == 1)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $labels.name }} refuses writes that grow the data: its disk, or its log, is full"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonewritesrefused'
      - alert: TrizoneLogDoesNotShrink
        expr: >-
          (trizone_storagenode_log_size_bytes / trizone_storagenode_log_size_bytes_max > 0.75)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The log of {{ $labels.name }} has {{ $value | humanizePercentage }} of its bound"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonelogdoesnotshrink'
      - alert: TrizoneDiskHangs
        expr: >-
          (trizone_storagenode_flush_age_seconds > 10)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The disk of {{ $labels.name }} has not answered for {{ $value | humanizeDuration }}: check it, or replace the node"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonediskhangs'
      - alert: TrizoneNodeImpaired
        expr: >-
          (trizone_storagenode_impaired{reason!~"no-space|full-log"} == 1)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: '{{ with $labels.region }}{{ . }}: {{ end }}{{ $labels.name }} is impaired ({{ $labels.reason }}): check its {{ if eq $labels.reason "slow-process" }}CPU and memory{{ else if eq $labels.reason "slow-network" "failing-links" }}network{{ else }}disk{{ end }}, or drain it'
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonenodeimpaired'
      - alert: TrizoneLinkBroken
        expr: link:trizone:broken
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $labels.source }} does not reach {{ $labels.target }}: check the network between them"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonelinkbroken'
      - alert: TrizoneFlushSlow
        expr: >-
          (histogram_quantile(0.99, sum by (le, instance) (rate(trizone_storagenode_flush_seconds_bucket[5m]))) > 0.25)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The disk of {{ $labels.name }} takes {{ $value | humanizeDuration }} to sync a batch of the log"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneflushslow'
      - alert: TrizoneLoopDelayed
        expr: >-
          (max_over_time(trizone_loop_delay_seconds_max[5m]) > 0.5)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $labels.job }} {{ $labels.name }} is too busy: its event loop was {{ $value | humanizeDuration }} late"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneloopdelayed'
      - alert: TrizoneProcessRestarts
        expr: >-
          (changes(process_start_time_seconds{job=~"router|storagenode|autoadmin|replicator"}[15m]) > 2)
          * on (instance) group_left (region, zone, name) instance:trizone:name
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $labels.job }} {{ $labels.name }} was started {{ $value }} times in 15 minutes"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneprocessrestarts'
      # Certificates are usually issued together, so there is one alert for all processes.
      - alert: TrizoneCertificateDue
        expr: >-
          count by (region, use) (group by (instance, region, use) (
          (trizone_certificate_due_timestamp_seconds <= time())
          * on (instance) group_left (region) instance:trizone:name
          or on (instance) (trizone_certificate_due_timestamp_seconds <= time())))
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The {{ $labels.use }} certificate of {{ $value }} of the processes is due for renewal"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonecertificatedue'
      # Pages once four fifths of the time for the renewal have passed.
      - alert: TrizoneCertificateExpires
        expr: >-
          count by (region, use) (group by (instance, region, use) (
          (0.2 * trizone_certificate_due_timestamp_seconds
          + 0.8 * trizone_certificate_expiry_timestamp_seconds <= time())
          * on (instance) group_left (region) instance:trizone:name
          or on (instance) (0.2 * trizone_certificate_due_timestamp_seconds
          + 0.8 * trizone_certificate_expiry_timestamp_seconds <= time())))
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The {{ $labels.use }} certificate of {{ $value }} of the processes is about to expire, or has expired"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonecertificateexpires'
      - alert: TrizoneClockWrong
        expr: trizone_clock_offset_seconds > 2 or trizone_clock_offset_seconds < -2
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The clock of {{ $labels.process }} is {{ $value | humanizeDuration }} off the time of {{ $labels.region }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneclockwrong'
      - alert: TrizoneNoAgreedTime
        expr: sum by (region) (trizone_clock_deletions_waiting) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} processes of {{ $labels.region }} find no two zones that agree on the time, so deletions wait"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonenoagreedtime'

  - name: trizone-control
    rules:
      - alert: TrizoneAutoAdminWithoutLeader
        expr: >-
          (region:trizone:info unless on (region) instance:trizone_autoadmin_leader:info)
          or on () absent(trizone_autoadmin_leads == 1)
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}No member of auto-admin leads: tables cannot be changed and nothing is repaired; reads and writes go on"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneautoadminwithoutleader'
      # Compares with the version of a minute ago, because scrapes differ in time and repairs change the catalog often.
      - alert: TrizoneCatalogBehind
        expr: >-
          (({__name__=~"trizone_(router|storagenode)_catalog_version"}
          * on (instance) group_left (region) instance:trizone:info)
          < on (region) group_left () max by (region) (trizone_autoadmin_catalog_version offset 1m
          * on (instance) group_left (region) instance:trizone_autoadmin_leader:info))
          * on (instance) group_left (region, zone, name) instance:trizone:name
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $labels.job }} {{ $labels.name }} does not follow changes of tables and placement"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonecatalogbehind'
      - alert: TrizoneArchiveLag
        expr: >-
          max by (region) (trizone_autoadmin_archive_lag_seconds
          * on (instance) group_left (region) instance:trizone:info) > 300
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The archive is {{ $value | humanizeDuration }} behind"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonearchivelag'
      - alert: TrizoneBackupOverdue
        expr: >-
          max by (region) (((trizone_autoadmin_backup_partial_age_seconds or trizone_autoadmin_backup_age_seconds)
          > trizone_autoadmin_backup_max_age_seconds)
          * on (instance) group_left (region) instance:trizone:info)
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}No scheduled backup for {{ $value | humanizeDuration }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonebackupoverdue'
      - alert: TrizoneTableBackupOverdue
        expr: >-
          max by (region, table) ((trizone_autoadmin_backup_table_age_seconds
          > ignoring (table) group_left trizone_autoadmin_backup_max_age_seconds)
          * on (instance) group_left (region) instance:trizone:info)
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}No backup of {{ $labels.table }} for {{ $value | humanizeDuration }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonetablebackupoverdue'
      - alert: TrizoneBackupQuotaTight
        expr: >-
          max by (region) ((trizone_autoadmin_catalog_backups_bytes / trizone_autoadmin_catalog_backups_quota_bytes)
          * on (instance) group_left (region) instance:trizone:info) >= 0.75
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}Backups use {{ $value | humanizePercentage }} of their quota in the catalog"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonebackupquotatight'
      - alert: TrizoneArchiveDamaged
        expr: >-
          max by (region) (trizone_autoadmin_archive_damaged_objects
          * on (instance) group_left (region) instance:trizone:info) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $value }} objects in the archive are damaged"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonearchivedamaged'
      - alert: TrizoneArchiveFailing
        expr: >-
          (trizone_autoadmin_archive_problems > 0)
          * on (instance) group_left (region) instance:trizone:name
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The archive is missing, full, incomplete or not shared: backups or restores can fail"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonearchivefailing'

  - name: trizone-encryption
    rules:
      - alert: TrizoneTableLocked
        expr: >-
          (trizone_autoadmin_tables_locked > 0)
          * on (instance) group_left (region) instance:trizone:name
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The key service refuses the key of {{ $value }} tables"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonetablelocked'
      - alert: TrizoneKeyServiceFailing
        expr: >-
          (trizone_autoadmin_key_service_problem > 0)
          * on (instance) group_left (region) instance:trizone:name
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}The key service is unreachable: a storage node that restarts cannot read its tables"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonekeyservicefailing'
      - alert: TrizoneVolumeExposed
        expr: >-
          (trizone_autoadmin_volumes_exposed > 0)
          * on (instance) group_left (region) instance:trizone:name
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $value }} volumes cannot hide the keys of items, so encryption is incomplete or does not begin"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonevolumeexposed'

  - name: trizone-regions
    rules:
      - alert: TrizoneRegionLag
        expr: max by (table, receiving_region) (trizone_region_lag_seconds) > 60
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.receiving_region }} is {{ $value | humanizeDuration }} behind in {{ $labels.table }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneregionlag'
      # A page, because a lost region may have taken its own Prometheus with it.
      - alert: TrizoneRegionUnreachable
        expr: max by (receiving_region) (trizone_region_unreachable) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The replicators of {{ $labels.receiving_region }} do not answer"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneregionunreachable'
      # A refill that takes long shows in TrizoneRegionLag.
      - alert: TrizoneRegionLinkDown
        expr: max by (table, receiving_region, state) (trizone_region_link_state{state!="refilling"}) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "The link of {{ $labels.table }} to {{ $labels.receiving_region }} is {{ $labels.state }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneregionlinkdown'
      - alert: TrizoneRegionClockAhead
        expr: max by (table, receiving_region) (trizone_region_parked) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.receiving_region }} takes no changes of {{ $labels.table }}: clocks differ by more than a minute"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizoneregionclockahead'
      # A standby replicator reports no leader, so this also fires if no replicator runs the journal.
      - alert: TrizoneStrongTableUnavailable
        expr: >-
          max by (region, table) (trizone_journal_has_leader) == 0
          or max by (region, table) (trizone_journal_trouble) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.region }} cannot serve or vote for the strong table {{ $labels.table }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonestrongtableunavailable'
      - alert: TrizoneStrongTableRegionSilent
        expr: max by (region, table) (trizone_journal_silent_regions) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}Seen from {{ . }}: {{ end }}A region of {{ $labels.table }} does not answer: the loss of another would stop the table"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonestrongtableregionsilent'
      - alert: TrizoneJournalGrows
        expr: >-
          max by (region, table) (trizone_journal_kept_entries) > 1000
          and max by (region, table) (delta(trizone_journal_kept_entries[10m])) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The journal of {{ $labels.table }} keeps growing in {{ $labels.region }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonejournalgrows'

  - name: trizone-triggers
    rules:
      - alert: TrizoneTriggerLag
        expr: >-
          max by (region, kind, table, target, mapping) (trizone_router_trigger_lag_seconds
          * on (instance) group_left (region) instance:trizone:name) > 300
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}{{ $labels.target }} is {{ $value | humanizeDuration }} behind the changes of {{ $labels.table }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonetriggerlag'
      - alert: TrizoneTriggerDropsRecords
        expr: >-
          sum by (region, kind, table, target, mapping) (increase(trizone_router_trigger_failures_total[15m])
          * on (instance) group_left (region) instance:trizone:name) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ with $labels.region }}{{ . }}: {{ end }}Changes of {{ $labels.table }} were given up and will not reach {{ $labels.target }}"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonetriggerdropsrecords'
      # Only an owner reports lag, so a mapping without one needs its own alert.
      - alert: TrizoneTriggerUnowned
        expr: >-
          max by (region, kind) (trizone_router_triggers_enabled * on (instance) group_left (region) instance:trizone:info)
          - sum by (region, kind) (trizone_router_triggers_owned * on (instance) group_left (region) instance:trizone:info) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "No router of {{ $labels.region }} delivers {{ $value }} of its {{ $labels.kind }} triggers"
          runbook_url: '{{ or $externalLabels.runbook "docs/using/alerts.md" }}#trizonetriggerunowned'
