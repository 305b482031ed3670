-- The restart guard keeps a server that may have lost locks from granting them, until their
-- validities have ended. The files of this directory are the body of one function; see script.go:
--
--   check_guard(ttl) returns nil if the guard allows a grant of the lock, and otherwise the refusal.
--   If ttl is given, the caller then grants the lock, and check_guard adds it to the index. The
--   second result is nil if the server has no marker. verdict.lua describes the others.
--
-- The guard's keys are:
--
--   P#guard        the marker: '<run ID> <period in ms> <since, µs>'. That server process has kept
--                  all data since that time. An operator's 'off' shortens the period
--   P#guard:of     the server's previous replication ID at that time, if it has one
--   P#guard:state  what INFO showed last, and more; see state.lua
--   P#guard:held   the index of held locks; see prelude/index.lua
--
-- Only the index is among KEYS, which is enough for a sharded server to refuse the script. A ninth
-- key would make Lua enlarge that table, and all four would cost 5 % of a cycle's CPU time.
--
-- In a cluster, each master has its own keys, named P#guard:{N} and so on, and no index. Those are
-- in another slot than the lock, so none can be declared.
-- A pause thus stays with its master, and does not cover a slot that moves away during it.
--
-- A refusal is one of these replies:
--
--   paused <ms> <cause>  see guardCauses in reply_guard.go
--   no_marker <error>    the guard's keys cannot be read
--   no_info <error>      INFO is denied or incomplete

if ARGV[4] == '0' then
  return nil, true
end

-- Only the index needs a check if the state still has the caller's version, at which verdict.lua
-- has found no pause, and the server still has the state's replication ID.
--
-- Both are read for each grant, because a promotion, a flush or a grant of 0.10.0 can happen
-- between any two commands. A master gets a new replication ID at every start and promotion.
--
-- The state starts with the 40 digits of that ID, an F and the 16 digits of the version.
local state_text = index_key and redis.pcall('GET', string.sub(index_key, 1, -5) .. 'state') -- replaces 'held'
local same_version = type(state_text) == 'string' and string.sub(state_text, 42, 57) == string.sub(ARGV[4], 2, 17)
local info_text = same_version and redis.pcall('INFO', 'replication')
local unchanged = type(info_text) == 'string' and string.find(info_text, 'master_replid:' .. string.sub(state_text, 1, 40), 1, true)

if unchanged and ttl then
  -- One command does the work of exists, lost_ttl and add: only the lock may be new.
  local added = redis.call('ZADD', index_key, 'NX', now_ms + ttl, lock_key, '0', '')
  if added == 1 then
    if now % TRIM_ONE_IN == 0 then
      held_index().trim()
    end
    return nil, true
  elseif added == 2 then -- the index was missing, which the full check must see
    redis.call('DEL', index_key)
  end
end

local index = held_index()
if unchanged and not ttl and index.exists() and index.lost_ttl() == 0 then
  return nil, true
end
