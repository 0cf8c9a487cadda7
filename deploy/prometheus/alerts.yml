# Alert rules for Tandem nodes. docs/troubleshoot.md has the cause and the action for each; alerts.test.yml tests them.
groups:
  - name: tandem
    rules:
      - alert: TandemNodeDown
        # Only targets that were Tandem nodes, whatever their job is called.
        expr: up == 0 and on (job, instance) last_over_time(tandem_ready[1d])
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} does not respond"}
      - alert: TandemNotReady
        expr: tandem_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is not ready for clients"}
      - alert: TandemMemberDown
        expr: tandem_members{state!="UP"} > 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} sees {{ $value }} members as {{ $labels.state }}"}
      - alert: TandemNoQuorum
        expr: tandem_alarm{name="no_quorum"} == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has no Raft quorum, so persistent data cannot change"}
      - alert: TandemCutOff
        expr: tandem_alarm{name="cut_off"} == 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot reach the Raft leader"}
      - alert: TandemIsolated
        expr: tandem_alarm{name="isolated"} == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} does not receive the clients of most members"}
      - alert: TandemCertificateExpires
        expr: tandem_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations: {summary: "The certificate {{ $labels.subject }} of {{ $labels.instance }} expires within 30 days"}
      - alert: TandemUnreadableRecord
        expr: tandem_alarm{name="unreadable"} == 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot read a stored record"}
      - alert: TandemStaleRights
        expr: tandem_alarm{name="stale_rights"} == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} cannot refresh users and permissions"}
      - alert: TandemLocksFail
        expr: tandem_alarm{name="locks"} == 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot store locks"}
      - alert: TandemStorageFails
        expr: tandem_alarm{name="storage"} == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} cannot store changes"}
      - alert: TandemDatabaseAway
        expr: tandem_alarm{name="database"} == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} gets no response from its database"}
      - alert: TandemForeignMember
        expr: tandem_alarm{name="foreign_member"} == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} lists a member of another cluster"}
      - alert: TandemOtherVersion
        expr: tandem_alarm{name="other_version"} == 1
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} emulates another Nacos version than a member"}
      - alert: TandemOtherSettings
        expr: tandem_alarm{name="other_settings"} == 1
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} differs from a member in its authentication or database settings"}
      - alert: TandemOldRelease
        expr: tandem_alarm{name="old_release"} == 1
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} lists a member that runs Tandem before 0.2.0"}
      - alert: TandemDiskLow
        expr: tandem_alarm{name="disk_low"} == 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The disk of {{ $labels.instance }} is nearly full"}
      - alert: TandemDiskFilling
        expr: predict_linear(tandem_disk_available_bytes[6h], 86400) < 0 and tandem_disk_available_bytes < tandem_disk_size_bytes / 2
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "The disk of {{ $labels.instance }} will be full within a day"}
      - alert: TandemReplicationLags
        expr: tandem_sync_lag_seconds > 10
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.peer }} does not acknowledge the instances of {{ $labels.instance }}"}
      - alert: TandemDataRepaired
        expr: increase(tandem_storage_repairs_total[1h]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has replaced its {{ $labels.what }}"}
      - alert: TandemLoginsFail
        expr: increase(tandem_logins_total{result="denied"}[10m]) > 50
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} gets many wrong passwords"}
      - alert: TandemAuditLogFails
        expr: increase(tandem_audit_records_lost_total[10m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot write its audit log"}
