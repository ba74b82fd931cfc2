# Rules for Prometheus; name your job in place of "aviary".
groups:
  - name: aviary
    rules:
      - alert: AviaryServerDown
        expr: up{job="aviary"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} does not answer"
      - alert: AviaryWithoutLeader
        expr: max by (job) (quorum_size{job="aviary"}) unless max by (job) (synced_followers{job="aviary"})
        for: 30s
        annotations:
          summary: "No server leads: no writes are taken. More than half of the voters must be there"
      - alert: AviaryFollowerMissing
        expr: max by (job) (quorum_size{job="aviary"}) - max by (job) (synced_followers{job="aviary"}) - 1 > 0
        for: 5m
        annotations:
          summary: "The leader has not heard of {{ $value }} voters lately"
      - alert: AviarySlowDisk
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(aviary_durable_write_seconds_bucket{job="aviary"}[5m]))) > 0.1
        for: 10m
        annotations:
          summary: "One durable write in a hundred takes {{ $value }} s on {{ $labels.instance }}"
      - alert: AviaryDiskFull
        expr: log_short_of_space{job="aviary"} == 1
        annotations:
          summary: "{{ $labels.instance }} refuses writes: its disk is full"
      - alert: AviaryDamageFound
        expr: scrub_findings{job="aviary"} > 0
        annotations:
          summary: "{{ $labels.instance }} found damage on its disk: maintenance_trouble in mntr names it"
      - alert: AviaryBehind
        expr: state_age_ms{job="aviary"} > 5000
        for: 1m
        annotations:
          summary: "What {{ $labels.instance }} has is {{ $value }} ms old: its clients are sent to other servers"
      - alert: AviaryDescriptors
        expr: open_file_descriptor_count{job="aviary"} / max_file_descriptor_count{job="aviary"} > 0.8
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} has few descriptors left: raise LimitNOFILE"
      - alert: AviaryCertificate
        expr: certificate_seconds_left{job="aviary"} < 14 * 86400
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within two weeks: replace its file"
      - alert: AviaryCACertificate
        expr: ca_certificate_seconds_left{job="aviary"} < 30 * 86400
        annotations:
          summary: "A CA that {{ $labels.instance }} relies on expires within 30 days: renew it, or remove it if it is unused"
