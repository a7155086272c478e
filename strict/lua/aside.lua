-- The "aside" hash of a key stores its holds and the last pending write applied from each
-- incarnation. A script that writes it must declare it in KEYS. Redis then rejects the call
-- while a slot migration has moved only one of the two keys, which would duplicate the hash.
local function beside(q)
  return q.key .. ' aside'
end

-- remember sets a field and extends the hash's TTL to a given time. It also tries the TTL
-- command first, so that a user without that permission never leaves a key with no TTL.
local function remember(q, field, value, till)
  local name, ms = beside(q), math.ceil((till - now) / 1000) + SLACK
  local left = call('PTTL', name)
  if left < ms then
    call('PEXPIRE', name, ms)
  else
    ms = left
  end
  call('HSET', name, field, value)
  call('PEXPIRE', name, ms)
end

-- held returns a hold's amount under the current limit. It is zero if the algorithm changed,
-- since that reset the key. For algorithms without T, t identifies the algorithm.
local function held(alg, q, x, y, t, base)
  local mine = alg.t(q)
  if t ~= mine and (t <= 0 or mine <= 0) then
    return 0, 0
  end
  return alg.held(q, x, y, t, base)
end

-- lapse refunds expired holds and records when the next one expires.
local function lapse(alg, q, s)
  local name, due = beside(q), 0
  local all = redis.pcall('HGETALL', name)
  if all.err or #all == 0 then -- the hash is migrating to or from this server
    s.due, s.dirty = now + 1000000, true
    return
  end
  for i = 1, #all, 2 do
    if all[i]:byte(1) == 104 then -- h
      local till, mark, x, y, t, base = unpack('<dddddd', all[i + 1])
      if till <= now and (x > 0 or y > 0) then
        x, y = held(alg, q, x, y, t, base)
        alg.give(q, s, x, y, mark)
        call('HSET', name, all[i], pack('<dddddd', till, mark, 0, 0, t, base))
      elseif till + GRACE <= now then
        call('HDEL', name, all[i])
      elseif till > now and (due == 0 or till < due) then
        due = till
      end
    end
  end
  s.due, s.dirty = due, true
end

local function hold(alg, q, s)
  local till = now + q.ttl
  remember(q, 'h' .. q.id, pack('<dddddd', till, alg.mark(q), q.x, q.y, alg.t(q), q.base), till + GRACE)
  if s.due == 0 or till < s.due then
    s.due = till
  end
end

-- settle replaces a hold's amount with the actual usage x, y.
local function settle(alg, q, s)
  local name = beside(q)
  local h = call('HGET', name, 'h' .. q.id)
  if not h then
    return NOHOLD
  end
  local till, mark, x, y, t, base = unpack('<dddddd', h)
  if till + GRACE <= now then
    return NOHOLD
  end
  call('HDEL', name, 'h' .. q.id)
  if s.foreign then
    return PASSED -- the hold is not part of the current usage
  end
  x, y = held(alg, q, x, y, t, base)
  if less(x, y, q.x, q.y) then
    x, y = sub(q.x, q.y, x, y, q.base)
    alg.charge(q, s, x, y, now)
  else
    x, y = sub(x, y, q.x, q.y, q.base)
    alg.give(q, s, x, y, mark)
  end
  s.dirty = true
  return PASSED
end

-- forget drops the sequence numbers of incarnations that have been silent for MEMORY.
local function forget(q)
  local name = beside(q)
  if call('HLEN', name) < 64 then
    return
  end
  local all = call('HGETALL', name)
  for i = 1, #all, 2 do
    if all[i]:byte(1) == 113 and unpack('<d', all[i + 1], 9) + MEMORY < now then -- q
      call('HDEL', name, all[i])
    end
  end
end

-- owe applies a pending write, unless it was already applied.
local function owe(alg, q, s, known)
  local o = q.owed
  local field = 'q' .. o.incarnation
  local last = call('HGET', beside(q), field)
  if last then
    local y, x = unpack('<I4I4', last)
    if not less(x, y, o.sx, o.sy) then
      return
    end
  else
    forget(q)
  end
  if known then
    alg.charge(q, s, o.x, o.y, now - o.age)
  end
  s.dirty = true
  remember(q, field, pack('<I4I4d', o.sy, o.sx, now), math.max(alg.rest(q, s), now) + MEMORY)
end
