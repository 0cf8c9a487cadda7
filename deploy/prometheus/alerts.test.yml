# promtool test rules alerts.test.yml: each alert is silent while all is well or a fault is brief, and fires when it lasts.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="nacos",instance="a"}', values: 1x9 0x20}
      - {series: 'tandem_ready{job="nacos",instance="a"}', values: 1x9}
      - {series: 'up{job="other",instance="b"}', values: 0x30}
    alert_rule_test:
      - {alertname: TandemNodeDown, eval_time: 9m}
      - alertname: TandemNodeDown
        eval_time: 25m
        exp_alerts:
          - exp_labels: {instance: a, job: nacos, severity: critical}
            exp_annotations: {summary: "a does not respond"}
  - interval: 1m
    input_series:
      - {series: 'tandem_ready{instance="a"}', values: 1 0 1 1 0x9}
    alert_rule_test:
      - {alertname: TandemNotReady, eval_time: 2m}
      - alertname: TandemNotReady
        eval_time: 7m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: "a is not ready for clients"}
  - interval: 1m
    input_series:
      - {series: 'tandem_members{instance="a",state="UP"}', values: 3x3 2x9}
      - {series: 'tandem_members{instance="a",state="DOWN"}', values: 0x3 1x9}
    alert_rule_test:
      - {alertname: TandemMemberDown, eval_time: 3m}
      - alertname: TandemMemberDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: {instance: a, state: DOWN, severity: warning}
            exp_annotations: {summary: "a sees 1 members as DOWN"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="no_quorum"}', values: 0 1 0 1x9}
    alert_rule_test:
      - {alertname: TandemNoQuorum, eval_time: 2m}
      - alertname: TandemNoQuorum
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: no_quorum, severity: critical}
            exp_annotations: {summary: "a has no Raft quorum, so persistent data cannot change"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="cut_off"}', values: 0 1 0 1x9}
    alert_rule_test:
      - {alertname: TandemCutOff, eval_time: 2m}
      - alertname: TandemCutOff
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: cut_off, severity: warning}
            exp_annotations: {summary: "a cannot reach the Raft leader"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="storage"}', values: 0 1 0 1x9}
    alert_rule_test:
      - {alertname: TandemStorageFails, eval_time: 2m}
      - alertname: TandemStorageFails
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: storage, severity: critical}
            exp_annotations: {summary: "a cannot store changes"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="database"}', values: 0 1 0 1x9}
    alert_rule_test:
      - {alertname: TandemDatabaseAway, eval_time: 2m}
      - alertname: TandemDatabaseAway
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: database, severity: critical}
            exp_annotations: {summary: "a gets no response from its database"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="foreign_member"}', values: 0 1 0 1x9}
    alert_rule_test:
      - {alertname: TandemForeignMember, eval_time: 2m}
      - alertname: TandemForeignMember
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: foreign_member, severity: critical}
            exp_annotations: {summary: "a lists a member of another cluster"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="other_version"}', values: 0 1x40}
    alert_rule_test:
      - {alertname: TandemOtherVersion, eval_time: 20m}
      - alertname: TandemOtherVersion
        eval_time: 35m
        exp_alerts:
          - exp_labels: {instance: a, name: other_version, severity: warning}
            exp_annotations: {summary: "a emulates another Nacos version than a member"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="old_release"}', values: 0 1x9}
    alert_rule_test:
      - {alertname: TandemOldRelease, eval_time: 3m}
      - alertname: TandemOldRelease
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: old_release, severity: critical}
            exp_annotations: {summary: "a lists a member that runs Tandem before 0.2.0"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="other_settings"}', values: 0 1x9}
    alert_rule_test:
      - {alertname: TandemOtherSettings, eval_time: 3m}
      - alertname: TandemOtherSettings
        eval_time: 8m
        exp_alerts:
          - exp_labels: {instance: a, name: other_settings, severity: critical}
            exp_annotations: {summary: "a differs from a member in its authentication or database settings"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="disk_low"}', values: 0 1 0 1x9}
    alert_rule_test:
      - {alertname: TandemDiskLow, eval_time: 2m}
      - alertname: TandemDiskLow
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: disk_low, severity: warning}
            exp_annotations: {summary: "The disk of a is nearly full"}
  - interval: 1m
    input_series:
      - {series: 'tandem_disk_available_bytes{instance="a"}', values: 1000-1x900}
      - {series: 'tandem_disk_size_bytes{instance="a"}', values: 1000x900}
    alert_rule_test:
      - {alertname: TandemDiskFilling, eval_time: 6h}
      - alertname: TandemDiskFilling
        eval_time: 10h
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: "The disk of a will be full within a day"}
  - interval: 1m
    input_series:
      - {series: 'tandem_sync_lag_seconds{instance="a",peer="b"}', values: 0 30 0 0 20+60x9}
    alert_rule_test:
      - {alertname: TandemReplicationLags, eval_time: 2m}
      - alertname: TandemReplicationLags
        eval_time: 7m
        exp_alerts:
          - exp_labels: {instance: a, peer: b, severity: warning}
            exp_annotations: {summary: "b does not acknowledge the instances of a"}
  - interval: 1m
    input_series:
      - {series: 'tandem_storage_repairs_total{instance="a",what="snapshot"}', values: 0x4 1x9}
    alert_rule_test:
      - {alertname: TandemDataRepaired, eval_time: 4m}
      - alertname: TandemDataRepaired
        eval_time: 7m
        exp_alerts:
          - exp_labels: {instance: a, what: snapshot, severity: warning}
            exp_annotations: {summary: "a has replaced its snapshot"}
  - interval: 1m
    input_series:
      - {series: 'tandem_logins_total{instance="a",result="denied"}', values: 0+1x10 10+15x10}
      - {series: 'tandem_logins_total{instance="a",result="ok"}', values: 0+900x21}
    alert_rule_test:
      - {alertname: TandemLoginsFail, eval_time: 10m}
      - alertname: TandemLoginsFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: {instance: a, result: denied, severity: warning}
            exp_annotations: {summary: "a gets many wrong passwords"}
  - interval: 1m
    input_series:
      - {series: 'tandem_audit_records_lost_total{instance="a"}', values: 0x4 3x9}
    alert_rule_test:
      - {alertname: TandemAuditLogFails, eval_time: 4m}
      - alertname: TandemAuditLogFails
        eval_time: 7m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: "a cannot write its audit log"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="isolated"}', values: 0 1 0 1x9}
    alert_rule_test:
      - {alertname: TandemIsolated, eval_time: 2m}
      - alertname: TandemIsolated
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: isolated, severity: critical}
            exp_annotations: {summary: "a does not receive the clients of most members"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="unreadable"}', values: 0 1 0 1x9}
    alert_rule_test:
      - {alertname: TandemUnreadableRecord, eval_time: 2m}
      - alertname: TandemUnreadableRecord
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: unreadable, severity: warning}
            exp_annotations: {summary: "a cannot read a stored record"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="stale_rights"}', values: 0 1 0 1x9}
    alert_rule_test:
      - {alertname: TandemStaleRights, eval_time: 2m}
      - alertname: TandemStaleRights
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: stale_rights, severity: critical}
            exp_annotations: {summary: "a cannot refresh users and permissions"}
  - interval: 1m
    input_series:
      - {series: 'tandem_alarm{instance="a",name="locks"}', values: 0 1 0 1x9}
    alert_rule_test:
      - {alertname: TandemLocksFail, eval_time: 2m}
      - alertname: TandemLocksFail
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, name: locks, severity: warning}
            exp_annotations: {summary: "a cannot store locks"}
  - interval: 1m
    input_series:
      # Thirty days and five minutes after the test's clock begins.
      - {series: 'tandem_certificate_expiry_timestamp_seconds{instance="a",subject="CN=member"}', values: 2592300x9}
    alert_rule_test:
      - {alertname: TandemCertificateExpires, eval_time: 2m}
      - alertname: TandemCertificateExpires
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: a, subject: CN=member, severity: warning}
            exp_annotations: {summary: "The certificate CN=member of a expires within 30 days"}
