#!/bin/sh
# Runs the latest tick of a copy of cronjob.yaml again, although it has succeeded.
# It uses the current namespace of kubectl. The Job's log shows the tick.
#
#   run-again.sh CRONJOB KEY TICK
set -eu
[ $# = 3 ] || { echo "usage: $0 CRONJOB KEY TICK" >&2; exit 64; }
cronjob=$1
key=$(printf %s "$2" | sed "s/'/''/g") # for single quotes in YAML
tick=$3
now=$(date +%s)

# A finished Job has no sidecar. A new Job of the same CronJob gets one with the same store and
# key prefix, so it runs break in place of the first container's command. Its other containers
# run as usual. Without an owner, it does not count as a success of the CronJob.
break=job/break-$now
kubectl create job "break-$now" --from="cronjob/$cronjob" --dry-run=client -o yaml |
	kubectl patch --local -f - -o yaml --type json --patch "
- {op: remove, path: /metadata/ownerReferences}
- {op: add, path: /spec/backoffLimit, value: 0}
- {op: add, path: /spec/activeDeadlineSeconds, value: 110}
- {op: add, path: /spec/ttlSecondsAfterFinished, value: 600}
- {op: add, path: /spec/template/spec/containers/0/command, value: [/opt/locksidecar/locksidecar]}
- {op: add, path: /spec/template/spec/containers/0/args, value: [break, --id, '$tick', --yes, --, '$key']}" |
	kubectl create -f -

kubectl wait --for=condition=Complete --timeout=2m "$break" || { kubectl logs "$break"; exit 1; }
kubectl create job "rerun-$now" --from="cronjob/$cronjob"
