# Prometheus alert rules. Replace "aviary" with the name of your scrape job.
# Severity "critical": requests fail or soon will, or data is at risk. A "warning" can wait for working hours.
groups:
  - name: aviary
    rules:
      - alert: AviaryServerDown
        expr: up{job="aviary"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is down, is bootstrapping or cannot be scraped: check the process and its server log"
      - alert: AviaryTargetsMissing
        expr: absent(up{job="aviary"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus finds no server to scrape, so no other alert can fire: check the servers and the service discovery"
      - alert: AviaryLinkBroken
        expr: max by (job) (broken_links{job="aviary"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Some voters do not reach each other, so one failure can stop the cluster: run aviaryctl cluster status"
      - alert: AviaryWithoutLeader
        expr: max by (job) (quorum_size{job="aviary"}) unless max by (job) (synced_followers{job="aviary"})
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The cluster has no leader and accepts no writes: make sure that a majority of the voters is running and connected"
      - alert: AviaryFollowerMissing
        expr: max by (job) (quorum_size{job="aviary"}) - max by (job) (synced_followers{job="aviary"}) - 1 > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} voters are not in sync with the leader: run aviaryctl cluster status to find them"
      - alert: AviarySlowDisk
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(aviary_durable_write_seconds_bucket{job="aviary"}[5m]))) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Disk syncs are slow on {{ $labels.instance }}: the 99th percentile is {{ $value }} s"
      - alert: AviaryDiskFull
        expr: health_condition{job="aviary",condition="disk_full"} == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} refuses writes because its disk is full: free some space; no restart is needed"
      - alert: AviaryDamageFound
        expr: health_condition{job="aviary",condition=~"store_corrupt|file_corrupt"} == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has corrupt data: run aviaryctl status there for the file and the remedy"
      - alert: AviaryUnhealthy
        expr: health_condition{job="aviary",severity="critical",condition!~"disk_full|store_corrupt|file_corrupt"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.condition }}: run aviaryctl status there for the cause and the remedy"
      - alert: AviaryDegraded
        expr: health_condition{job="aviary",severity="warning"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.condition }}: run aviaryctl status there for the cause and the remedy"
      - alert: AviaryNotReady
        # Also catches a server that alternates between conditions.
        expr: ready{job="aviary"} == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has not been ready for 15 minutes: see its /readyz"
      - alert: AviaryStoreReplaced
        # A cluster member can replace its store between two scrapes.
        expr: increase(store_repairs{job="aviary"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} had to replace a corrupt or divergent store: check its server log, disk and memory"
      - alert: AviaryDiskFilling
        expr: (predict_linear(data_dir_free_bytes{job="aviary"}[6h], 86400) < 0 and data_dir_free_bytes{job="aviary"} >= 0) or (predict_linear(log_dir_free_bytes{job="aviary"}[6h], 86400) < 0 and log_dir_free_bytes{job="aviary"} >= 0)
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "A disk of {{ $labels.instance }} will be full within a day at the current rate: free some space, or enlarge it"
      - alert: AviarySnapshotOld
        # The age alone would fire on an idle server, which takes no snapshots.
        expr: snapshot_slot{job="aviary"} < applied_slot{job="aviary"} offset 2d unless (snapshot_age_seconds{job="aviary"} >= 0) < 2 * 86400
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has writes from two days ago that are in no snapshot: run aviaryctl snapshot there"
      - alert: AviaryBehind
        expr: state_age_ms{job="aviary"} > 5000
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The data on {{ $labels.instance }} is {{ $value }} ms stale, so it disconnects clients: check its disk and network"
      - alert: AviaryClock
        expr: clock_skew_ms{job="aviary"} > 2000 or clock_behind_ms{job="aviary"} > 2000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The wall clock of {{ $labels.instance }} differs from a peer's or from the last write by {{ $value }} ms: check the time synchronization"
      - alert: AviaryArchiveBehind
        # Keep the threshold well above aviary.archiveIntervalSeconds.
        expr: archive_lag_ms{job="aviary"} > 300000
        labels:
          severity: warning
        annotations:
          summary: "The archive of {{ $labels.instance }} is {{ $value }} ms behind: run aviaryctl status there, and check the archive's disk"
      - alert: AviaryDescriptors
        expr: open_file_descriptor_count{job="aviary"} / max_file_descriptor_count{job="aviary"} > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its file descriptors: raise LimitNOFILE"
      - alert: AviaryCertificate
        expr: certificate_seconds_left{job="aviary"} < 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within two weeks: replace its file"
      - alert: AviaryCACertificate
        expr: ca_certificate_seconds_left{job="aviary"} < 30 * 86400
        labels:
          severity: warning
        annotations:
          summary: "A CA that {{ $labels.instance }} relies on expires within 30 days: renew it, or remove it if it is unused"
