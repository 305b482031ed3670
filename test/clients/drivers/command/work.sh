#!/bin/sh
# The work of a replica that is `locksidecar schedule`. ../../README.md describes its protocol.

# SIGTERM means a loss, unless the test has announced a stop.
signaled=
trap 'signaled=1; if [ -e stopping ]; then echo stopping; else echo lost; exit 0; fi' TERM
[ -z "${WORK:-}" ] || trap '' TERM
echo "entered tick=$LOCK_RUN_ID token=$LOCK_FENCING_TOKEN"

if [ -n "${WORK:-}" ]; then
	until [ -e resume ]; do sleep 0.1; done
	exit 0
fi

until read -r word; do
	[ -n "$signaled" ] || exit 1
	signaled=
done

if [ "$word" != leave ]; then
	echo "the work failed" >&2
	exit 1
fi
