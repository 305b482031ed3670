-- Describes the lock.
--
-- Replies: see info_reply. A list follows: the restart guard's marker and the state's version (or
-- '' for each), and the status and fields with which the guard would refuse a grant.

local lock = load_lock(redis.call('GET', lock_key))
local checked, refusal, marker, version = pcall(check_guard) -- starts the guard period on a server that has lost its data
require_master()

local reply = info_reply(lock, read_record(), 0)
reply[#reply + 1] = {marker or '', version or '', unpack(checked and refusal or {}, 3)}
return reply
