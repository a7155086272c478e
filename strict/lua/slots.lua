-- Concurrency limits. A hash stores each open hold's slots and deadline (fields h…), and in s
-- their sum, a time before which none expires, and the end of the key's ban. A hold with
-- a second key, that of claims.lua, is denied while nodes wait.
local key, op, field = KEYS[1], ARGV[1], 'h' .. ARGV[2]
local n, capacity, till = tonumber(ARGV[3]), tonumber(ARGV[4]), now + ARGV[5]
local state = call('HGET', key, 's')
local used, due, ban, ended = 0, math.huge, 0, {}
if state then
  used, due, ban = unpack('<ddd', state)
end

local dirty = due <= now
if dirty then
  local all = call('HGETALL', key)
  used, due = 0, math.huge
  for i = 1, #all, 2 do
    if all[i] ~= 's' then
      local slots, deadline = unpack('<dd', all[i + 1])
      if deadline <= now then
        ended[all[i]] = true
      else
        used, due = used + slots, math.min(due, deadline)
      end
    end
  end
end

local ok, hold = true, nil
local held = not ended[field] and call('HGET', key, field)
if op == 'autoban' then -- leaves an active ban alone
  op, ban = 'ban', ban > now and ban or till
elseif op == 'ban' then
  ban = till
elseif op == 'peek' or op == 'hold' and not held then
  ok = ban <= now and used + n <= capacity and not (KEYS[2] and call('GET', KEYS[2]))
  if ok and op == 'hold' then
    used, due, hold = used + n, math.min(due, till), pack('<dd', n, till)
  end
elseif not held then
  ok = op == 'release' -- it has expired
elseif op == 'release' then
  used, ended[field] = used - unpack('<d', held), true
else -- renew
  local slots, deadline = unpack('<dd', held)
  hold = pack('<dd', slots, math.max(deadline, till))
end

if used == 0 and ban <= now then
  call('DEL', key)
elseif dirty or ok and op ~= 'peek' then
  if hold or op == 'ban' and ban > now then -- fails if Redis is full; see checkMemory in aside.lua
    call('SET', key, '', 'PX', 1, state and 'NX' or 'XX')
  end
  local ms = math.max(call('PTTL', key), ok and math.ceil((till - now) / 1000) + 1000 or 1)
  call('PEXPIRE', key, ms) -- without this permission, fail before creating the key
  call('HSET', key, 's', pack('<ddd', used, due, ban))
  call('PEXPIRE', key, ms)
  for name in pairs(ended) do
    call('HDEL', key, name)
  end
  if hold then
    call('HSET', key, field, hold)
  end
end
return string.format('%s %.0f %.0f', tostring(ok), used, math.max(ban - now, 0))
