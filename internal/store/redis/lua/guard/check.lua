-- The restart guard keeps a server that may have lost locks from granting them, until their
-- validities have ended. This file follows the prelude in the scripts that need the guard. The
-- other files of this directory are the body of examine_guard; see script.go.
--
-- The guard's keys are:
--
--   P#guard        the marker: '<run ID> <period in ms> <since, µs>'. That server process has kept
--                  all data since that time. An operator's 'off' shortens the period
--   P#guard:of     the server's previous replication ID at that time, if it has one
--   P#guard:state  what INFO showed last, and more; see state.lua
--   P#guard:held   the index of held locks; see prelude/index.lua
--
-- They are the last of KEYS. In a cluster, each master has its own, named P#guard:{N} and so on,
-- and no index. Those are in another slot than the lock, so they cannot be declared.
--
-- A refusal is one of these replies:
--
--   paused <ms> <cause>  see guardCauses in reply_guard.go
--   no_marker <error>    the guard's keys cannot be read
--   no_info <error>      INFO is denied or incomplete

-- guard_is_unchanged reports whether the state still has the caller's version, at which
-- examine_guard has found no pause, and the server still has the state's replication ID.
--
-- Both are read for each grant, because a promotion, a flush or a grant of 0.10.0 can happen
-- between any two commands. A master gets a new replication ID at every start and promotion.
local function guard_is_unchanged()
  local state = index_key and redis.pcall('GET', KEYS[#KEYS])
  if type(state) ~= 'string' or string.sub(state, 42, 57) ~= string.sub(ARGV[4], 2, 17) then
    return false
  end

  local info = redis.pcall('INFO', 'replication')
  return type(info) == 'string' and string.find(info, 'master_replid:' .. string.sub(state, 1, 40), 1, true)
end

-- check_guard returns nil if the restart guard allows a grant, and otherwise the refusal. The
-- second result is nil if the server has no marker.
local function check_guard()
  if ARGV[4] == '0' or guard_is_unchanged() and index_exists() and lost_ttl() == 0 then
    return nil, true
  end
  return examine_guard()
end
