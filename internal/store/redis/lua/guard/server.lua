-- This file reads what the server says about itself.

local NO_ID = '0000000000000000000000000000000000000000'

-- info_field returns a number or an ID from the reply to INFO, or nil.
local function info_field(info, name)
  if type(info) == 'string' then
    local _, name_end = string.find(info, name, 1, true) -- much faster than a pattern
    return name_end and string.match(info, '^%x+', name_end + 1)
  end
end

-- read_evictions returns the number of keys that the server has evicted, as text, or nil.
local function read_evictions()
  return info_field(redis.pcall('INFO', 'stats'), '\nevicted_keys:')
end

local function has_evicted()
  return (read_evictions() or '0') ~= '0'
end

local function has_policy(prefix)
  local memory = redis.pcall('INFO', 'memory')
  return type(memory) == 'string' and string.find(memory, 'maxmemory_policy:' .. prefix, 1, true)
end

-- read_server returns the server's IDs, and its evictions if they count. Otherwise it returns nil
-- and an error.
local function read_server(state, counts_evictions)
  local replication = redis.pcall('INFO', 'replication')
  local replid = info_field(replication, 'master_replid:')
  local previous_replid = info_field(replication, 'master_replid2:')

  -- A master gets a new replication ID at every start, so the same ID saves the section 'server'.
  local unchanged = replid and replid == state.replid and replid ~= NO_ID
  local run_id = previous_replid and (unchanged and state.run_id or info_field(redis.pcall('INFO', 'server'), 'run_id:'))
  local evicted = run_id and counts_evictions and read_evictions()
  if not (replid and run_id and (evicted or not counts_evictions)) then
    return nil, replication.err or 'ERR INFO lacks run_id, master_replid, master_replid2 or evicted_keys'
  end
  return {
    run_id = run_id, replid = replid, previous_replid = previous_replid ~= NO_ID and previous_replid,
    unchanged = unchanged, evicted = evicted,
  }
end

-- read_history returns what the server has done since its start. The field flushed is true if it
-- has flushed a database. The field uptime (ms) is set only if no command can have lost data.
local function read_history()
  local counts = redis.pcall('INFO', 'commandstats')
  local function has_run(...)
    for _, name in ipairs({...}) do
      if info_field(counts, 'cmdstat_' .. name .. ':calls=') then
        return true
      end
    end
  end

  if has_run('flushall', 'flushdb') then
    return {flushed = true}
  end

  -- Redis 6.2 does not say which CONFIG it has run. This script's own TIME shows that the server
  -- counts commands.
  if has_run('swapdb', 'debug', 'replicaof', 'slaveof', 'config|resetstat', 'config') or not has_run('time') then
    return {}
  end
  local uptime = tonumber(info_field(redis.pcall('INFO', 'server'), 'uptime_in_seconds:') or '')
  return {uptime = uptime and (uptime - 1) * 1000} -- it can be 1 s too long
end
