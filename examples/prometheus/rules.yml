# Alert rules for the job in prometheus.yml.
groups:
  - name: skein
    rules:
      - alert: SkeinClusterNotScraped
        expr: absent(up{skein_target="cluster"} == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Prometheus cannot reach its Skein manager, so no other Skein alert can fire.

      - alert: SkeinNoLeader
        expr: skein_raft_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Manager {{ $labels.instance }} knows no leader. Run "skein cluster status".

      - alert: SkeinTargetDown
        expr: up{skein_target=~"manager|node|task"} == 0 and on (job) up{skein_target="cluster"} == 1 unless on (stack) skein_preview_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.skein_target }} {{ $labels.instance }} cannot be scraped.

      - alert: SkeinNodeDown
        expr: skein_node_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.node }} is down.

      - alert: SkeinServiceDegraded
        expr: skein_service_tasks{state="running"} < ignoring (state) skein_service_desired_tasks unless on (stack) skein_preview_info
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Service {{ $labels.service }} has too few running tasks ({{ $value }}).

      - alert: SkeinProblem
        expr: skein_problem_start_timestamp_seconds
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.kind }} {{ $labels.name }} has the problem {{ $labels.code }}. Run "skein problems".

      - alert: SkeinVolumeUnprotected
        expr: skein_problem_start_timestamp_seconds{code=~"backup-overdue|copy-overdue"}
        for: 1h
        labels: { severity: critical }
        annotations:
          summary: Volume {{ $labels.name }} has had the problem {{ $labels.code }} for an hour. Run "skein problems".

      - alert: SkeinTaskNearMemoryLimit
        expr: skein_task_memory_used_bytes / skein_task_memory_limit_bytes > 0.9 unless on (stack) skein_preview_info
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A task of {{ $labels.service }} on {{ $labels.node }} uses {{ $value | humanizePercentage }} of its memory limit.

      - alert: SkeinDiskFillsUp
        expr: predict_linear(skein_node_disk_free_bytes[6h], 86400) < 0 and skein_node_disk_free_bytes / skein_node_disk_size_bytes < 0.3
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.disk }} disk of {{ $labels.node }} will be full within a day.

      - alert: SkeinRootCaExpires
        expr: skein_root_ca_expiry_timestamp_seconds - time() < 90 * 86400
        labels: { severity: warning }
        annotations:
          summary: The root CA expires in {{ $value | humanizeDuration }}. Run "skein cluster ca --rotate".

      - alert: SkeinFrequentElections
        expr: changes(skein_raft_term[30m]) > 3
        labels: { severity: warning }
        annotations:
          summary: Manager {{ $labels.instance }} saw {{ $value }} elections in 30 minutes. Check the managers' network and disks.

      - alert: SkeinManagerOverloaded
        expr: rate(skein_event_loop_busy_seconds_total[5m]) > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The main thread of manager {{ $labels.instance }} is busy {{ $value | humanizePercentage }} of the time.
