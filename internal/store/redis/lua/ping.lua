-- Checks that the server would grant a lock, by running every command that locks need
-- on a reserved key. The key does not exist afterwards.
--
-- Replies: ok | rejected <command> <error> | see check_guard. Except after rejected, a list follows:
-- the restart guard's marker and the state's version, or '' for each.

local commands = {
  {'SET', lock_key, '', 'XX'}, -- first, so that a server without memory rejects it
  {'DEL', lock_key},
  {'GET', lock_key},
  {'PTTL', lock_key},
  {'PEXPIRE', lock_key, '1'},
  {'ZADD', lock_key, 'XX', '0', 'ping'},
  {'ZREM', lock_key, 'ping'},
  {'ZRANGE', lock_key, '0', '0'},
  {'ZRANK', lock_key, 'ping'},
  {'ZCARD', lock_key},
  {'HMGET', lock_key, 'ping'},
  {'HDEL', lock_key, 'ping'},
  {'HSET', lock_key, 'ping', ''}, -- a real write, which the replicas can acknowledge
  {'DEL', lock_key},
}

for _, command in ipairs(commands) do
  local result = redis.pcall(unpack(command))
  if type(result) == 'table' and result.err then
    return {id, now, 'rejected', command[1], result.err}
  end
end

local refusal, marker, version = check_guard()
held_index().trim()

local reply = refusal or {id, now, 'ok'}
reply[#reply + 1] = {marker or '', version or ''}
return reply
