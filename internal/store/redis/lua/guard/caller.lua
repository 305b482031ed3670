-- ARGV[4] describes the caller. guardArguments in guard.go writes it:
--
--   i<version>  the state's version at which the caller has last found no pause, or 0 for the
--               full check. A cluster, which has no index, has only the 0
--   <own>       its own period (ms)
--   <adopted>   a longer period of other sidecars (ms), or 0
--   <lag>       for how long it may confirm a master after a failover (ms); see sentinel_majority.go
--   <left>      how long ago it last used another server at this address (ms), or nothing
--   <run ID>    of the last marker that it has seen here, or nothing
--   <flags>     c: the period counts from the first contact, not from the server's start
--               e: evictions are accepted
--               r: it is a reader. It has no lock to protect, so it creates and raises no marker
--   <key>       of a cluster's marker, or nothing
local function read_caller()
  local own, adopted, lag, left, seen_run_id, from_contact, accepts_eviction, reader, key =
    string.match(ARGV[4], '^i?%d+ (%d+) (%d+) (%d+) (%d*) (%x*) (c?)(e?)(r?) (.*)')
  return {
    own_period = own + 0, adopted_period = adopted + 0, lag = lag + 0, left = tonumber(left), seen_run_id = seen_run_id,
    from_contact = from_contact ~= '', accepts_eviction = accepts_eviction ~= '', reader = reader ~= '',
    key = index_key and string.match(index_key, '^(.*):held$') or key,
  }
end
