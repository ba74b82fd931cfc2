# Prometheus alert rules. Replace "aviary" with the name of your scrape job.
groups:
  - name: aviary
    rules:
      - alert: AviaryServerDown
        expr: up{job="aviary"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} is down or cannot be scraped: check the process and its server log"
      - alert: AviaryWithoutLeader
        expr: max by (job) (quorum_size{job="aviary"}) unless max by (job) (synced_followers{job="aviary"})
        for: 30s
        annotations:
          summary: "The cluster has no leader and accepts no writes: make sure that a majority of the voters is running and connected"
      - alert: AviaryFollowerMissing
        expr: max by (job) (quorum_size{job="aviary"}) - max by (job) (synced_followers{job="aviary"}) - 1 > 0
        for: 5m
        annotations:
          summary: "{{ $value }} voters are not in sync with the leader: run aviaryctl cluster status to find them"
      - alert: AviarySlowDisk
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(aviary_durable_write_seconds_bucket{job="aviary"}[5m]))) > 0.1
        for: 10m
        annotations:
          summary: "Disk syncs are slow on {{ $labels.instance }}: the 99th percentile is {{ $value }} s"
      - alert: AviaryDiskFull
        expr: log_short_of_space{job="aviary"} == 1
        annotations:
          summary: "{{ $labels.instance }} refuses writes because its disk is full: free some space; no restart is needed"
      - alert: AviaryDamageFound
        expr: scrub_findings{job="aviary"} > 0
        annotations:
          summary: "The scrub found corrupt data on {{ $labels.instance }}: see maintenance_trouble in mntr, then stop the server and run aviaryctl repair"
      - alert: AviaryBehind
        expr: state_age_ms{job="aviary"} > 5000
        for: 1m
        annotations:
          summary: "The data on {{ $labels.instance }} is {{ $value }} ms stale, so it disconnects clients: check its disk and network"
      - alert: AviaryClock
        expr: clock_skew_ms{job="aviary"} > 2000 or clock_behind_ms{job="aviary"} > 2000
        for: 5m
        annotations:
          summary: "The wall clock of {{ $labels.instance }} differs from a peer's or from the last write by {{ $value }} ms: check the time synchronization"
      - alert: AviaryArchiveBehind
        # Keep the threshold well above aviary.archiveIntervalSeconds.
        expr: archive_lag_ms{job="aviary"} > 300000
        annotations:
          summary: "The archive of {{ $labels.instance }} is {{ $value }} ms behind: see maintenance_trouble in mntr, and check the archive's disk"
      - alert: AviaryDescriptors
        expr: open_file_descriptor_count{job="aviary"} / max_file_descriptor_count{job="aviary"} > 0.8
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its file descriptors: raise LimitNOFILE"
      - alert: AviaryCertificate
        expr: certificate_seconds_left{job="aviary"} < 14 * 86400
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within two weeks: replace its file"
      - alert: AviaryCACertificate
        expr: ca_certificate_seconds_left{job="aviary"} < 30 * 86400
        annotations:
          summary: "A CA that {{ $labels.instance }} relies on expires within 30 days: renew it, or remove it if it is unused"
