# Checks every hour that the job of cronjob.yaml has succeeded. If it has not, or if the
# check cannot run, this Job fails, so alert on failed Jobs. It also fails until the first success.
#
# Apply it in the job's namespace, with the job's key, --cron, service account and locksidecar.io/ annotations.
# If the job has --id, use --succeeded-within, such as 26h, in place of --cron and --grace.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly-report-monitor
spec:
  schedule: "30 * * * *"
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 600 # a pod that cannot start is a failure too
      ttlSecondsAfterFinished: 4500 # a failed Job and its alert last until the next check has ended
      template:
        metadata:
          labels: {app: nightly-report-monitor, locksidecar.io/inject: "true"}
          annotations:
            locksidecar.io/bin: "true" # mounts the locksidecar binary
        spec:
          restartPolicy: Never
          securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
          containers:
            - name: app
              image: curlimages/curl:8.17.0 # any image will do
              # The run must have succeeded within --grace of its tick. Allow for a late start and a retry.
              command: [/opt/locksidecar/locksidecar, status, nightly-report, --cron, "CRON_TZ=UTC 0 3 * * *", --grace, 2h]
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
