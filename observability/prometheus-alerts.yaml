# Alerts for Prometheus on the metrics of Holdfast. docs/reference/metrics.md says what each means and what to do.
# Thresholds fit the usual settings (lockWatchdogTimeout 30 s); change them with yours.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastLockLost
        expr: >-
          sum by (job, instance, holdfast_lock_type, holdfast_reason) (
            increase(holdfast_lock_losses_total{holdfast_reason!="closed"}[5m])
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: 'A {{ $labels.holdfast_lock_type }} of {{ $labels.job }} was lost: {{ $labels.holdfast_reason }}'
          description: Its holder was told, but somebody else may have worked at the same time for a moment.

      - alert: HoldfastCallsFail
        expr: >-
          sum by (job, error_type) (
            rate({__name__=~"holdfast_lock_wait_time(_seconds)?_count", holdfast_outcome="failed"}[5m])
          ) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Calls for locks fail in {{ $labels.job }}: {{ $labels.error_type }}'
          description: The work under these locks is not done.

      - alert: HoldfastRenewalsFail
        expr: >-
          sum by (job, instance) (
            rate(holdfast_lock_renewals_total{holdfast_outcome="failed"}[5m])
          ) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Renewals of locks get no answer in {{ $labels.job }} ({{ $labels.instance }})'
          description: Locks that are not renewed in time are lost.

      - alert: HoldfastRenewedLate
        expr: >-
          histogram_quantile(0.05, sum by (job, instance, le) (
            rate({__name__=~"holdfast_lock_renew_slack(_seconds)?_bucket"}[10m])
          )) < 5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Locks of {{ $labels.job }} ({{ $labels.instance }}) are renewed in their last seconds'
          description: 'One renewal in 20 comes with less than {{ $value | humanizeDuration }} left.'

      - alert: HoldfastLongWaits
        expr: >-
          histogram_quantile(0.95, sum by (job, holdfast_lock_type, le) (
            rate({__name__=~"holdfast_lock_wait_time(_seconds)?_bucket", holdfast_outcome="granted", holdfast_lock_type!="leader"}[10m])
          )) > 30
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Callers of {{ $labels.job }} wait long for a {{ $labels.holdfast_lock_type }}'
          description: 'One call in 20 waits for more than {{ $value | humanizeDuration }}.'

      # A process holds something all the time, the holds that it ends explain less than half of that time, and callers wait.
      # Waiters may have another type than the holder, as a writer behind a reader does.
      # The rule misses a stuck lock in these cases:
      # - The process also holds other locks with the same type and name label for at least half of the time. To tell them
      #   apart, return more specific labels from the function "names" of observeLocks.
      # - The holder exports no metrics, as with a Java process.
      # - The holder has another job or name label than its waiters.
      # - Nobody waits for the lock, because its callers only try once.
      - alert: HoldfastLockStuck
        expr: >-
          (
            min_over_time(holdfast_lock_held{holdfast_lock_type!~"leader|semaphore|countDownLatch"}[3m]) > 0
            unless min_over_time(holdfast_lock_held[3m]) / 2 < sum without (holdfast_outcome) (
              rate({__name__=~"holdfast_lock_hold_time(_seconds)?_sum"}[3m])
            )
          )
          and on (job, holdfast_lock_name) (
            holdfast_lock_waiting{holdfast_lock_type!~"leader|semaphore|countDownLatch"} > 0
            or rate(holdfast_lock_contentions_total{holdfast_lock_type!~"leader|semaphore|countDownLatch"}[10m]) > 0
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.job }} ({{ $labels.instance }}) does not release a {{ $labels.holdfast_lock_type }} {{ $labels.holdfast_lock_name }}'
          description: >-
            Callers are waiting or timing out. The holder is shown by "holdfast ls".
            This alert also fires for a lock that is held for long on purpose, as by a job or a watch. Without the option
            "names" of observeLocks, it does so even if the callers wait for a different lock. Set that option, and exclude
            such locks in the rule's first selector.

      # Candidates are remembered for an hour, so that the alert also fires when all of them are gone.
      - alert: HoldfastNoLeader
        expr: >-
          group by (job, holdfast_lock_name) (
            last_over_time({__name__=~"holdfast_lock_(held|waiting)", holdfast_lock_type="leader"}[1h])
          )
          unless on (job, holdfast_lock_name) (holdfast_lock_held{holdfast_lock_type="leader"} > 0)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'No process of {{ $labels.job }} leads {{ $labels.holdfast_lock_name }}'
          description: The leader's work is not being done.

      # The second part catches a failure in a process's first call, whose counter starts at 1.
      - alert: HoldfastJobFailed
        expr: >-
          sum by (job, holdfast_lock_name) (
            increase(holdfast_job_ticks_total{holdfast_outcome="failed"}[1h])
            > 0 or (
              holdfast_job_ticks_total{holdfast_outcome="failed"}
              unless last_over_time(holdfast_job_ticks_total{holdfast_outcome="failed"}[1h] offset 1h)
            )
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: 'A scheduled job of {{ $labels.job }} failed or could not start: {{ $labels.holdfast_lock_name }}'
          description: Its last run is shown by "holdfast jobs".

      # 26 hours fit daily jobs. Successes are remembered for a week, so that the alert survives restarts.
      # The gauge is 0 for a job that has never succeeded, and -1 for one that was reset.
      # Without a success, the 26 hours count from the first call of once() in the metrics. The rule therefore misses a job
      # whose processes all crash before they export that call.
      - alert: HoldfastJobMissed
        expr: >-
          time() - (max by (job, holdfast_lock_name) (
            last_over_time({__name__=~"holdfast_job_last_success(_seconds)?"}[7d])
          ) > 0) > 26 * 3600
          or max by (job, holdfast_lock_name) (
            last_over_time({__name__=~"holdfast_job_last_success(_seconds)?"}[7d])
          ) == 0 and max by (job, holdfast_lock_name) (
            last_over_time({__name__=~"holdfast_job_last_success(_seconds)?"}[7d] offset 26h)
          ) == 0
        labels:
          severity: critical
        annotations:
          summary: 'A scheduled job of {{ $labels.job }} is overdue: {{ $labels.holdfast_lock_name }}'
          description: >-
            Its last success, if any, is shown by "holdfast jobs".
            If you have removed the job, call resetJob in each process that has called once() for it.
            "holdfast jobs --reset" does not clear their metrics. After that command, silence this alert until a week
            after those processes have restarted, because the rule remembers a success for a week.
