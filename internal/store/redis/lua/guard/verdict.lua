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
  return index_key and state.indexed_since <= now - period * 1000
end
local longest = math.max(marker.period, caller.own_period, caller.adopted_period)

local server, err = read_server(state, not caller.accepts_eviction and not index_is_complete(longest))
if not server then
  return {id, now, 'no_info', err}
end
update_marker(caller, marker, state, server)

-- pause_since returns the refusal if the period that began at a time has not ended.
local function pause_since(since, cause)
  local left = math.ceil((since - now) / 1000) + marker.period
  return left > 0 and {id, now, 'paused', left, cause} or nil
end

local refusal = pause_since(marker.since + (server.previous_replid and caller.lag * 1000 or 0), CAUSES[state.cause] or '')
if server.evicted and (not index_key or state.indexed_since > now) then
  refusal = pause_since(state.evicted_at, index_key and 'evicting_beside_old' or 'evicting_on_cluster') or refusal
elseif server.evicted and math.min(state.evicted_at, state.indexed_since) >= marker.since then
  refusal = pause_since(math.min(state.evicted_at, state.indexed_since), 'eviction') or refusal
end
if refusal then
  return refusal, marker.text
end

-- An incomplete index also has wrong entries, because 0.10.0 removes none when it releases a lock.
local complete = index_is_complete(marker.period)
local version = complete and server.replid ~= NO_ID and state.version

-- A lost lock cannot be renewed, so its validity ends within the period, whatever its TTL.
local left = complete and index.lost_ttl() or 0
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
