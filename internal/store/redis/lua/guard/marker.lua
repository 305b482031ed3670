-- This file maintains the marker.

-- parse_marker returns no run ID for a missing marker, and for 'off'.
local function parse_marker(text)
  local run_id, period, since = string.match(text, '^(%x+) (%d+) (%d+)$')
  return {text = text, run_id = run_id, period = (period or 0) + 0, since = (since or 0) + 0}
end

-- longest_period returns the period that applies to everyone.
--
-- An adopted period outlasts a data loss, also if a caller that does not know it has written the
-- new marker. On a server process that the caller has already seen, a shorter marker stays: only
-- the first caller finds an operator's 'off', and the others must not undo its effect. On any
-- other process, 'off' can come from a snapshot, and shortens nothing.
--
-- If the server has lost the marker, only the callers remember the period. A shorter one therefore
-- applies until a caller that knows the longer one arrives, although longer validities may remain.
local function longest_period(caller, marker, server, outdated)
  if caller.reader then
    return marker.period
  elseif outdated and marker.text ~= 'off' or caller.seen_run_id ~= server.run_id then
    return math.max(marker.period, caller.own_period, caller.adopted_period)
  end
  return math.max(marker.period, caller.own_period)
end

local function save_marker(key, marker, server)
  marker.text = string.format('%s %.0f %.0f', server.run_id, marker.period, marker.since)
  redis.call('SET', key, marker.text)
  if server.previous_replid then
    redis.call('SET', key .. ':of', server.previous_replid)
  end
  redis.pcall('PUBLISH', string.match(key, '^.*#guard'), '') -- idle sidecars then adopt or raise the period
end

-- restore_evicted_marker replaces a marker that the server has evicted, while the state and the
-- index prove that no lock is forgotten. Grants do not read the marker, so a cache evicts it first.
local function restore_evicted_marker(caller, marker, state, server)
  local proven = index_key and state.version and server.unchanged and not state.index_missing
  if marker.text == '' and proven and has_evicted() then
    marker.run_id = server.run_id
    marker.period = state.period + 0
    marker.since = state.since + 0
    save_marker(caller.key, marker, server)
  end
end

-- update_marker brings the marker and the state up to date.
local function update_marker(caller, marker, state, server)
  restore_evicted_marker(caller, marker, state, server)
  local outdated = is_outdated(caller, marker, state, server)
  local period = longest_period(caller, marker, server, outdated)
  local since = marker.since
  if outdated then
    since, state.cause = latest_loss(caller, marker, state, server)
  end

  update_state(state, marker, server)
  if outdated then
    state.noticed_at = now
  end
  since = pause_start(caller, since, period, state, server)

  local changed = outdated or since ~= marker.since or period ~= marker.period
  marker.since = since
  marker.period = period
  if changed or state.changed then
    save_state(caller.key, state, marker, server)
  end
  if changed then
    save_marker(caller.key, marker, server)
  end
end
