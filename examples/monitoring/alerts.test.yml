# Tests of alerts.yml. Each node is healthy for ten minutes, and in trouble after that.
rule_files: [alerts.yml]
tests:
  - name: HyperCacheNodeDown
    interval: 1m
    input_series:
      - { series: 'up{job="hypercache"}', values: 1x10 0x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheNodeDown"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheNodeDown", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheNotReady
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_ready', values: 1x10 0x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheNotReady"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheNotReady", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCachePeerUnreachable
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_nodes{state="alive"}', values: 3x10 2x30 }
      - { series: 'hypercache_dist_nodes{state="known"}', values: 3x10 3x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCachePeerUnreachable"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCachePeerUnreachable", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheLinkRelayed
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_links_relayed', values: 0x10 1x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheLinkRelayed"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheLinkRelayed", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheTooFewNodes
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_nodes{state="alive"}', values: 3x10 2x30 }
      - { series: 'hypercache_dist_replication_factor', values: 3x10 3x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheTooFewNodes"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheTooFewNodes", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheWritesPossiblyLost
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_possible_loss_timestamp_seconds', values: 0x10 660x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheWritesPossiblyLost"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheWritesPossiblyLost", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheSlotsNotServed
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_slots{state="unavailable"}', values: 0x10 100x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheSlotsNotServed"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheSlotsNotServed", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheWritesRefused
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_errors_total{code="NOREPLICAS"}', values: 0x10 5+5x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheWritesRefused"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheWritesRefused", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheRequestsTimeOut
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_lost_replies_total{result="unknown"}', values: 0x10 0x30 }
      - { series: 'hypercache_dist_batches_unconfirmed_total{result="expired"}', values: 0x10 5+5x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheRequestsTimeOut"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheRequestsTimeOut", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheMemoryNearlyFull
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_memory_bytes{kind="used"}', values: 79x10 81x30 }
      - { series: 'hypercache_dist_memory_max_bytes', values: 100x10 100x30 }
      - { series: 'hypercache_dist_evicted_keys_total', values: 0x10 0x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheMemoryNearlyFull"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheMemoryNearlyFull", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheOutOfMemory
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_errors_total{code="OOM"}', values: 0x10 5+5x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheOutOfMemory"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheOutOfMemory", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheSlowRequests
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_request_duration_seconds_bucket{le="0.05"}', values: 0+100x10 1090+90x30 }
      - { series: 'hypercache_dist_request_duration_seconds_bucket{le="1"}', values: 0+100x41 }
      - { series: 'hypercache_dist_request_duration_seconds_bucket{le="+Inf"}', values: 0+100x41 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheSlowRequests"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheSlowRequests", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheEventLoopLags
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_event_loop_lag_seconds', values: 0x10 0.2x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheEventLoopLags"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheEventLoopLags", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheLimitReached
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_limit_exceeded_total{limit="forwards"}', values: 0x10 5+5x30 }
      - { series: 'hypercache_dist_limit_exceeded_total{limit="open-spans"}', values: 0+5x41 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheLimitReached"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheLimitReached", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheFrequentElections
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_elections_won_total', values: 0x10 1+1x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheFrequentElections"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheFrequentElections", alertstate="firing"})
        eval_time: 35m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: one burst of elections is normal
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_elections_won_total', values: 0x10 20x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheFrequentElections"})
        eval_time: 25m
        exp_samples: []
  - name: HyperCacheCopyMissing
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_slots{state="importing"}', values: 0x10 100x40 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheCopyMissing"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheCopyMissing", alertstate="firing"})
        eval_time: 45m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheCertificateExpires
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_certificate_days_left', values: 8x10 6x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheCertificateExpires"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheCertificateExpires", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheCertificateNotReloaded
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_certificate_reload_failed', values: 0x10 1x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheCertificateNotReloaded"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheCertificateNotReloaded", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: a cache that evicts may be full
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_memory_bytes{kind="used"}', values: 99x30 }
      - { series: 'hypercache_dist_memory_max_bytes', values: 100x30 }
      - { series: 'hypercache_dist_evicted_keys_total', values: 0+5x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheMemoryNearlyFull"})
        eval_time: 20m
        exp_samples: []
  - name: a node without maxmemory is never full
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_memory_bytes{kind="used"}', values: 99x30 }
      - { series: 'hypercache_dist_memory_max_bytes', values: 0x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheMemoryNearlyFull"})
        eval_time: 20m
        exp_samples: []
  - name: HyperCacheClockSkew
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_clock_skew_seconds', values: 0x10 -3600x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheClockSkew"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheClockSkew", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheDiskProblem
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_disk_problem{kind="full"}', values: 0x10 1x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheDiskProblem"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheDiskProblem", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheDiskSlow
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_disk_sync_seconds_total', values: 0+1x10 40+30x30 }
      - { series: 'hypercache_dist_disk_events_total{event="sync"}', values: 0+100x41 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheDiskSlow"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheDiskSlow", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheCopiesDiffer
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_scrub_unresolved_keys', values: 0x10 1x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheCopiesDiffer"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheCopiesDiffer", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
  - name: HyperCacheCorruptCopyReplaced
    interval: 1m
    input_series:
      - { series: 'hypercache_dist_scrub_mismatches_total{result="replica-replaced"}', values: 0x10 1x30 }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HyperCacheCorruptCopyReplaced"})
        eval_time: 10m
        exp_samples: []
      - expr: count(ALERTS{alertname="HyperCacheCorruptCopyReplaced", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]
