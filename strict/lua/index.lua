-- Maps a hold's ID to its limit and key. The entry is in a different hash slot from the key, so
-- it needs its own call.
if ARGV[1] == 'set' then
  redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3])
  return ''
elseif ARGV[1] == 'del' then
  redis.call('DEL', KEYS[1])
  return ''
elseif ARGV[1] == 'extend' and redis.call('PTTL', KEYS[1]) < tonumber(ARGV[2]) then
  redis.call('PEXPIRE', KEYS[1], ARGV[2])
end
return redis.call('GET', KEYS[1]) or ''
