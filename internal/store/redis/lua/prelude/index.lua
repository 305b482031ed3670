-- The index lets the restart guard pause only the locks that were evicted or deleted:
--
--   P#guard:held  sorted set: each L that has holders, by its expiry (ms), and the member ''
--
-- It has no TTL, so the volatile policies never evict it. The others prefer keys that are used
-- less. Only check_guard creates it, because a new index lacks the locks that are held already.
--
-- A cluster has no index, because a migrated lock would leave its entry on the old master.
-- A deleted lock therefore goes unnoticed there.

-- Each ping trims the index, and so do some additions. A prime suits a clock with coarse steps.
local TRIM_ONE_IN = 31

-- held_index returns the operations on the index. They do nothing if index_key is false.
local function held_index()
  local self = {}

  function self.exists()
    return index_key and redis.call('ZRANK', index_key, '')
  end

  -- trim removes expired entries, which locks leave that nobody releases.
  function self.trim()
    local MAX_REMOVED = 100
    for _ = 1, index_key and MAX_REMOVED or 0 do
      local oldest = redis.call('ZRANGE', index_key, '1', '1', 'WITHSCORES')
      if not oldest[1] or oldest[2] + 0 >= now_ms then
        return
      end
      redis.call('ZREM', index_key, oldest[1])
    end
  end

  -- add records the lock's TTL.
  function self.add(ttl)
    if self.exists() then
      redis.call('ZADD', index_key, now_ms + ttl, lock_key)
      if now % TRIM_ONE_IN == 0 then
        self.trim()
      end
    end
  end

  function self.remove()
    if index_key then
      redis.call('ZREM', index_key, lock_key)
    end
  end

  -- lost_ttl returns the TTL (ms) that an evicted or deleted lock would still have, or 0.
  function self.lost_ttl()
    local rank = index_key and redis.call('ZRANK', index_key, lock_key)
    if not rank or redis.call('PTTL', lock_key) ~= -2 then
      return 0
    end
    return math.max(0, redis.call('ZRANGE', index_key, rank, rank, 'WITHSCORES')[2] - now_ms)
  end

  return self
end
