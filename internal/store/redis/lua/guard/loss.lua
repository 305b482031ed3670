-- This file decides whether the server may have lost locks that the index does not show, and when.

-- The guard's keys have no TTL, so a 'volatile' policy keeps them.
local function may_be_accepted_eviction(caller)
  return caller.accepts_eviction and has_evicted() and has_policy('allkeys')
end

-- has_lost_index tells a missing index from one that no script has created yet.
local function has_lost_index(caller, state, server)
  return state.index_missing and (state.version or caller.seen_run_id == server.run_id) and not may_be_accepted_eviction(caller)
end

-- is_outdated reports whether the server may have lost data since the marker was written. A flush
-- removes the marker, and a restart or failover changes the run ID. A master that was demoted and
-- promoted again keeps its run ID, but not its replication ID.
--
-- A loss that leaves a valid marker goes unnoticed: DEBUG RELOAD NOSAVE, or a SWAPDB with a
-- database that has the same key prefix.
local function is_outdated(caller, marker, state, server)
  return marker.run_id ~= server.run_id
    or has_lost_index(caller, state, server)
    or server.previous_replid and not server.unchanged and server.previous_replid ~= redis.call('GET', caller.key .. ':of')
    or math.max(marker.since, state.noticed_at) > now -- the clock has stepped back
end

-- latest_loss returns the time and the cause of the loss. That is the server's start if the server
-- proves that it has lost nothing since. Otherwise it is now, because INFO has no time for a flush
-- or a promotion.
--
-- To a caller that has seen no marker, two losses look like the first use of an old server: the
-- address has moved here, or all keys were deleted one by one. If that caller arrives first, the
-- default guard does not pause. A chosen period does; see pause_start.
local function latest_loss(caller, marker, state, server)
  local history = read_history()
  local had_marker = state.run_id == server.run_id or caller.seen_run_id == server.run_id
  local keys_missing = marker.text == '' or has_lost_index(caller, state, server)

  if history.flushed and marker.text == '' and not state.replid then
    return now, FLUSH
  elseif had_marker and keys_missing and not may_be_accepted_eviction(caller) then
    return now, DELETION
  elseif server.previous_replid then
    return now, FAILOVER
  elseif had_marker and not keys_missing or not history.uptime then
    return now, 0
  end

  -- In a rolling update, the previous server grants locks until this one is ready. Kubernetes
  -- allows 10 minutes for that. The multiple matters only in tests, whose periods are short.
  local young_ms = math.min(600000, 20 * caller.own_period)
  if history.uptime < young_ms and not had_marker then
    return now, START
  end
  return now - math.max(0, history.uptime) * 1000, START
end

-- pause_start returns the time from which the caller needs the period to count. Another server may
-- have had the address, and have granted locks long after this one started.
local function pause_start(caller, since, period, state, server)
  if caller.from_contact or caller.seen_run_id ~= '' and caller.seen_run_id ~= server.run_id then
    since = math.max(since, state.noticed_at)
  end

  -- That server keeps its connections, so it may have served the caller even after the first contact
  -- with this one. The limit keeps callers that arrive one by one from prolonging the pause forever.
  if caller.left then
    since = math.max(since, math.min(now - caller.left * 1000, state.noticed_at + period * 1000))
  end
  return since
end
