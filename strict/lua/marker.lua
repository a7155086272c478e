-- A marker shows whether a server has kept its data. It holds the time of its creation, and a number
-- that each call increases. The reply adds the ID of the server's process, or - if INFO is forbidden.
local created, calls = string.match(redis.call('GET', KEYS[1]) or '', '^(%d+) (%d+)$')
if not created then
  local time = redis.call('TIME')
  created, calls = string.format('%d%06d', time[1], time[2]), 0
end
local marker = created .. ' ' .. string.format('%d', calls + 1)
redis.call('SET', KEYS[1], marker, 'PX', ARGV[1])
local ok, info = pcall(redis.pcall, 'INFO', 'server')
return marker .. ' ' .. (ok and type(info) == 'string' and info:match('run_id:(%w+)') or '-')
