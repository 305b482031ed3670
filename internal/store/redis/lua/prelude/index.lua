-- The index lets the restart guard pause only the locks that were evicted or deleted:
--
--   P#guard:held  sorted set: each L that has holders, by its expiry (ms), and the member ''
--
-- It has no TTL, so the volatile policies never evict it. The others prefer keys that are used
-- less. Only examine_guard creates it, because a new index lacks the locks that are held already.
--
-- A cluster has no index, because a migrated lock would leave its entry on the old master.

local function index_exists()
  return index_key and redis.call('ZRANK', index_key, '')
end

-- trim_index removes expired entries, which locks leave that nobody releases. Each ping calls it, and
-- so does one in 31 additions.
local function trim_index()
  local MAX_REMOVED = 100
  for _ = 1, MAX_REMOVED do
    local oldest = redis.call('ZRANGE', index_key, '1', '1', 'WITHSCORES')
    if not oldest[1] or oldest[2] + 0 >= now_ms then
      return
    end
    redis.call('ZREM', index_key, oldest[1])
  end
end

local function trim_index_sometimes()
  if now % 31 == 0 then -- a prime, because a clock can have coarse steps
    trim_index()
  end
end

-- add_to_index records the lock's TTL.
local function add_to_index(ttl)
  if index_exists() then
    redis.call('ZADD', index_key, now_ms + ttl, lock_key)
    trim_index_sometimes()
  end
end

local function remove_from_index()
  if index_key then
    redis.call('ZREM', index_key, lock_key)
  end
end

-- lost_ttl returns the TTL (ms) that an evicted or deleted lock would still have, or 0.
local function lost_ttl()
  local rank = index_key and redis.call('ZRANK', index_key, lock_key)
  if not rank or redis.call('PTTL', lock_key) ~= -2 then
    return 0
  end
  return math.max(0, redis.call('ZRANGE', index_key, rank, rank, 'WITHSCORES')[2] - now_ms)
end
