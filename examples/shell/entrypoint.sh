#!/bin/sh
# A container entrypoint that releases all of $OWNER's locks, then starts the
# application. Otherwise the sidecar would keep renewing the locks of a previous
# run that crashed. No other worker on this sidecar may use that owner, or its
# locks are released while it works.
#
#   OWNER=importer entrypoint.sh ./application
set -eu
url=${LOCKSIDECAR_URL:-http://localhost:5625}
curl -fsS --retry 5 --retry-connrefused --max-time 10 -X DELETE "$url/locks?owner=$OWNER" >&2
exec "$@"
