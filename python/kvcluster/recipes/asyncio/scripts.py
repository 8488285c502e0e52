"""The scripts that acquire and release a lock.

| Key after `lock:NAME:` | Content |
|---|---|
| `holder` | The holder's random token. Its revision is the fencing token. |
| `lease:TOKEN` | Expires with the lease. Its value is 1 if the release must wake a waiter. |
| `wakeup` | A list with at most one element, which one waiter pops. It expires. |

Any client may take over a lock whose lease is missing. A release deletes the first two keys.
Fencing tokens still increase, because a revision is a log index.

Nobody counts the waiters, so a dead one needs no cleanup. A waiter marks the lease that it waits
for. When it gets the lock, it marks its own lease too, because others may still be waiting.
"""

# Returns [1, fencing token], or [0, milliseconds left of the holder's lease, the holder's token].
# The word PX lets a simulated cluster find the TTL, and pause the holder for that long.
ACQUIRE = """
local holder, lease = unpack(KEYS)
local px, ttl_ms, token, leases, has_waited, will_wait = unpack(ARGV)
local rival = redis.call('GET', holder)
if rival then
  local mark = redis.call('GET', leases .. rival)
  if mark then
    if will_wait == '1' and mark ~= '1' then redis.call('SET', leases .. rival, 1, 'KEEPTTL') end
    return {0, redis.call('PTTL', leases .. rival), rival}
  end
  redis.call('DEL', holder)
end
redis.call('SET', lease, has_waited, px, ttl_ms)
return {1, redis.call('KV.CAS', holder, 0, token)}
"""

# Returns 1 if the token held the lock. It is idempotent.
# It leaves an earlier wake-up in place, because that waiter may still be connecting.
RELEASE = """
local holder, lease, wakeup = unpack(KEYS)
local token, wakeup_ttl_ms = unpack(ARGV)
local mark = redis.call('GET', lease)
redis.call('DEL', lease)
if redis.call('GET', holder) ~= token then return 0 end
redis.call('DEL', holder)
if mark == '1' then
  redis.call('DEL', wakeup)
  redis.call('RPUSH', wakeup, '')
  redis.call('PEXPIRE', wakeup, wakeup_ttl_ms)
end
return mark and 1 or 0
"""
