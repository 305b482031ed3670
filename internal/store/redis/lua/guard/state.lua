-- The state is '<replication ID>F<version>F<indexed since>F<cause> <run ID> <evicted keys>
-- <evicted at> <noticed at>'. Its times are µs:
--
--   version        when the state or the marker last changed
--   indexed since  the index has every lock that was granted or renewed since then
--   cause          of the marker's pause: a position in CAUSES, or 0 if it is unknown
--   evicted at     when a script last found another number of evicted keys
--   noticed at     when a script last found the marker out of date
--
-- Version 0.10.0 keeps no index. It takes the whole first word for an outdated replication ID, and
-- replaces it. A state without F therefore shows that such a sidecar is running.

local CAUSES = {'start', 'failover', 'flush', 'deletion'}
local START, FAILOVER, FLUSH, DELETION = 1, 2, 3, 4

local function parse_state(text)
  local replid, more, run_id, evicted, evicted_at, noticed_at = string.match(text, '^([0-9a-f]+)(%x*) (%x+) (%d+) (%d+) (%d+)$')
  local version, indexed_since, cause = string.match(more or '', '^F(%d+)F(%d+)F(%d)$')
  return {
    replid = replid, run_id = run_id, evicted = evicted, evicted_at = (evicted_at or 0) + 0, noticed_at = (noticed_at or 0) + 0,
    version = version, indexed_since = (indexed_since or 0) + 0, cause = (cause or 0) + 0,
  }
end

-- check_index notes that the index may lack locks: it is missing, or a sidecar of 0.10.0 has run.
-- Such a sidecar leaves its trace at each grant, but only every 2 s while it renews.
local function check_index(state)
  local TRACE_GAP_US = 10000000
  state.index_missing = not index.exists()

  if state.replid and not state.version or state.indexed_since > now + TRACE_GAP_US then -- or the clock has stepped back
    state.changed = true
    state.indexed_since = now + TRACE_GAP_US
  elseif state.index_missing or not state.replid then
    state.changed = true
    state.indexed_since = math.max(state.indexed_since, now)
  end
end

-- update_state records the server's IDs and evictions. An eviction stays out of the marker, so that
-- it does not pause the callers that accept it.
local function update_state(state, marker, server)
  if state.replid ~= server.replid then
    state.changed = true
  end
  if state.run_id ~= server.run_id then
    state.changed = true
    state.evicted = '0'
    state.evicted_at = 0
    state.noticed_at = marker.since
  end
  if server.evicted and server.evicted ~= state.evicted or state.evicted_at > now then
    state.changed = true
    state.evicted = server.evicted or state.evicted
    state.evicted_at = now
  end

  -- Unless a key was evicted, a new index lacks only locks that the marker's pause covers.
  if state.indexed_since == now and server.evicted == '0' then
    state.indexed_since = 0
  end
end

local function save_state(key, state, server)
  state.version = string.format('%.0f', now)
  redis.call('SET', key .. ':state', string.format('%sF%sF%.0fF%d %s %s %.0f %.0f', server.replid, state.version,
    state.indexed_since, state.cause, server.run_id, state.evicted, state.evicted_at, state.noticed_at))
  if state.index_missing then
    redis.call('ZADD', index_key, '0', '')
  end
end
