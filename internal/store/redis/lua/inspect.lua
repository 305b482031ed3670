-- Describes the lock.
--
-- Replies: see info_reply, followed by the rest of the restart guard in ms (or 0), and by its
-- marker (or '')

local lock = load_lock(redis.call('GET', lock_key))
local checked, refusal, marker = pcall(check_guard) -- starts the guard period on a server that has lost its data
require_master()

local reply = info_reply(lock, read_record(), 0)
reply[#reply + 1] = checked and refusal and refusal[3] == 'recovering' and refusal[4] or 0
reply[#reply + 1] = marker or ''
return reply
