-- The state is '<replication ID><more> <run ID> <evicted keys> <evicted at> <noticed at>'. <more> is
-- six numbers, each after an F, from the version to the cause. Times are µs, or 0 for never:
--
--   version        when the state or the marker last changed
--   index created  when the index was new, unless the server had evicted nothing by then
--   old until      until when a sidecar of 0.10.0 may grant or renew locks
--   period, since  a copy of the marker's
--   cause          of the marker's pause: a position in CAUSES, or 0 if it is unknown
--   evicted at     when a script last found another number of evicted keys
--   noticed at     when a script last found the marker out of date
--
-- Version 0.10.0 keeps no index. It takes the whole first word for an outdated replication ID, and
-- replaces it. A state without <more> therefore shows that such a sidecar is running.

local CAUSES = {'start', 'failover', 'flush', 'deletion'}
local START, FAILOVER, FLUSH, DELETION = 1, 2, 3, 4

local function parse_state(text)
  local replid, more, run_id, evicted, evicted_at, noticed_at = string.match(text, '^([0-9a-f]+)(%x*) (%x+) (%d+) (%d+) (%d+)$')
  local version, index_created, old_until, period, since, cause = string.match(more or '', '^F(%d+)F(%d+)F(%d+)F(%d+)F(%d+)F(%d)$')
  return {
    replid = replid, run_id = run_id, evicted = evicted, evicted_at = (evicted_at or 0) + 0, noticed_at = (noticed_at or 0) + 0,
    version = version, index_created = (index_created or 0) + 0, old_until = (old_until or 0) + 0,
    period = period, since = since, cause = (cause or 0) + 0,
  }
end

-- check_index notes that the index may lack locks: it is missing, or a sidecar of 0.10.0 has run.
-- Such a sidecar leaves its trace at each grant, but only every 2 s while it renews.
local function check_index(state)
  local TRACE_GAP_US = 10000000
  if state.replid and not state.version or state.old_until > now + TRACE_GAP_US then -- or the clock has stepped back
    state.changed = true
    state.old_until = now + TRACE_GAP_US
  end

  state.index_missing = not index.exists()
  if state.index_missing or not state.replid or state.index_created > now then
    state.changed = true
    state.index_created = now
  end
end

-- update_state records the server's IDs and evictions. An eviction stays out of the marker, so that
-- it does not pause the callers that accept it.
--
-- Only a changed count shows an eviction. CONFIG RESETSTAT can restore the count of 0 before a
-- script has seen it change, and on a cluster no index reveals the evicted lock.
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
  if state.index_created == now and server.evicted == '0' then
    state.index_created = 0
  end
end

-- outrank_cache uses the new keys of the guard. allkeys-lfu would otherwise evict them before any
-- entry that is read a few times, and so restart the pause before it ends. This takes a few
-- milliseconds, and with Redis's defaults lasts for about 15 minutes without further use.
local function outrank_cache(key)
  local READS = 2000
  if has_policy('allkeys-lfu') then
    for _ = 1, READS do
      redis.call('GET', key .. ':state')
      index.exists()
    end
  end
end

local function save_state(key, state, marker, server)
  state.version = string.format('%.0f', now)
  redis.call('SET', key .. ':state', string.format('%sF%sF%.0fF%.0fF%.0fF%.0fF%d %s %s %.0f %.0f',
    server.replid, state.version, state.index_created, state.old_until, marker.period, marker.since, state.cause,
    server.run_id, state.evicted, state.evicted_at, state.noticed_at))

  if state.index_missing then
    redis.call('ZADD', index_key, '0', '')
  end
  if index_key and (state.index_missing or not state.replid) then
    outrank_cache(key)
  end
end
