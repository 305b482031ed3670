-- This file checks the guard in full. It also returns the marker, which is now up to date, and the
-- state's version if the shortcut is safe until that changes.

local caller = read_caller()
local marker_text = redis.pcall('GET', caller.key) or ''
state_text = state_text or redis.pcall('GET', caller.key .. ':state') or ''
if marker_text.err or state_text.err then
  return {id, now, 'no_marker', marker_text.err or state_text.err}
end

local marker = parse_marker(marker_text)
local state = parse_state(state_text)
if caller.reader and not marker.run_id then
  return nil
end

-- While a lock outside the index may be valid, any eviction may have hit that lock.
if index_key then
  check_index(state)
end
local function index_is_complete(period)
  return index_key and math.max(state.index_created, state.old_until) <= now - period * 1000
end
local longest = math.max(marker.period, caller.own_period, caller.adopted_period)

local server, err = read_server(state, not caller.accepts_eviction and not index_is_complete(longest))
if not server then
  return {id, now, 'no_info', err}
end
update_marker(caller, marker, state, server)

-- The latest reason for a pause decides.
local since = marker.since + (server.previous_replid and caller.lag * 1000 or 0)
local cause = CAUSES[state.cause] or ''
if server.evicted then
  local evicted_at = index_key and math.min(state.evicted_at, math.max(state.index_created, state.old_until)) or state.evicted_at
  local with_marker = evicted_at == since and has_policy('allkeys') -- the guard's own keys may be evicted
  if with_marker and state.cause == FLUSH then
    cause = 'flush_or_eviction'
  elseif with_marker or evicted_at > since then
    since = evicted_at
    cause = not index_key and 'evicting_on_cluster' or state.old_until > now and 'evicting_beside_old' or 'eviction'
  end
end

local paused_ms = math.ceil((since - now) / 1000) + marker.period
if paused_ms > 0 then
  return {id, now, 'paused', paused_ms, cause}, marker.text
end

local version = index_is_complete(marker.period) and server.replid ~= NO_ID and state.version

-- Version 0.10.0 removes no entry when it releases a lock, so the entries prove nothing beside it.
local trusts_index = state.old_until <= now - marker.period * 1000

-- A lost lock cannot be renewed, so its validity ends within the period, whatever its TTL.
local left = trusts_index and index.lost_ttl() or 0
if left > marker.period then
  left = marker.period
  index.add(left)
end
if left > 0 then
  return {id, now, 'paused', left, 'lost'}, marker.text, version
end

if ttl then
  index.add(ttl)
end
return nil, marker.text, version
