#!/bin/sh
# Runs the latest tick of a copy of cronjob.yaml again, although it has succeeded.
# It uses the current namespace of kubectl. The Job's log shows the tick.
# The last success stays, so the monitor passes even if the rerun fails.
#
#   run-again.sh CRONJOB KEY TICK
set -eu
[ $# = 3 ] || { echo "usage: $0 CRONJOB KEY TICK" >&2; exit 64; }
cronjob=$1
key=$(printf %s "$2" | sed "s/'/''/g") # for single quotes in YAML
tick=$3
now=$(date +%s)

# A finished Job has no sidecar. A new Job of the same CronJob gets one with the same store and
# key prefix, so it runs break in place of the first container's command. Its init containers and
# other containers run too. Without an owner, it does not count as a success of the CronJob.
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

# kubectl wait cannot wait for one of two conditions. The Job continues through an error of kubectl.
for _ in $(seq 120); do
	conditions=$(kubectl get "$break" -o jsonpath='{.status.conditions[?(@.status=="True")].type}') || true
	case $conditions in
	*Complete*) exec kubectl create job "rerun-$now" --from="cronjob/$cronjob" ;;
	*Fail*) break ;;
	esac
	sleep 1
done

# If the sidecar finds no done record, break tries the store, and asks for settings that would not help.
kubectl logs "$break" | sed "/the store's settings are not/,\$d" >&2
cat >&2 <<END
$break has not succeeded, so no rerun was started.
There may be no done record for the key $2 and the tick $tick, so check both.
If the store may be down, see: kubectl logs $break --container locksidecar
A run that has failed, or is still running, has no done record. After a failure, run:
  kubectl create job rerun-$now --from=cronjob/$cronjob
END
exit 1
