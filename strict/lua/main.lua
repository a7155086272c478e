-- The end of every script: read the requests, decide, and apply all or none. KEYS lists the
-- requests' keys, then the "aside" hashes that they need.
local asks, pass = {}, true
for i = 1, #ARGV do
  local a = ARGV[i]
  local kind, verb, flags = a:byte(1, 3)
  local alg = algs[kind]
  local q, p = alg.read(a, flags)
  q.key, q.verb, q.reset = KEYS[i], verb, has(flags, RESET)
  if verb == HOLD then
    q.id, q.ttl, p = unpack('<c16d', a, p)
  elseif verb == SETTLE then
    q.id, p = unpack('<c16', a, p)
  elseif verb == GIVE then
    q.mark, p = unpack('<d', a, p)
  elseif verb == BAN then
    q.ban, p = unpack('<d', a, p)
  end
  if has(flags, OWED) then
    local o = {}
    o.incarnation, o.sy, o.sx, o.age, o.x, o.y, p = unpack('<c8I4I4ddd', a, p)
    q.owed = o
  end
  if has(flags, SEEN) then
    q.seenx, q.seeny, p = unpack('<dd', a, p)
  end
  if has(flags, SWAP) then
    q.swap = { unpack('<ddddddd', a, p) }
  end

  local raw, ban, due, at, known = call('GET', KEYS[i]), 0, 0, 3, false
  if raw then
    local was, tail = raw:byte(1, 2)
    if tail == 1 then
      ban, due, at = unpack('<dd', raw, 3)
    end
    known = was == kind
  end
  local s, other = alg.open(q, known and raw, at)
  asks[i] = { alg, q, s, other, raw, kind }
  if s then
    s.ban, s.due = ban, due
    s.foreign = verb == SETTLE and raw and not known -- the hold predates a change of algorithm
  else
    pass = nil
  end
end

local out = {}
local function answer(text)
  out[#out + 1] = string.char(#text) .. text
end

if pass == nil then -- the client must correct a request and retry: write nothing
  for _, w in ipairs(asks) do
    answer(w[4] or '')
  end
  return table.concat(out)
end

for _, w in ipairs(asks) do
  local alg, q, s = w[1], w[2], w[3]
  if s.due > 0 and s.due <= now and not s.foreign then
    lapse(alg, q, s)
  end
  if q.seenx and not w[5] then
    alg.charge(q, s, q.seenx, q.seeny, now)
    s.dirty = true
  end
  if q.owed then
    owe(alg, q, s, w[5] or not q.seenx)
  end
  w.fits = alg.fits(q, s) and s.ban <= now
  if q.verb ~= PEEK and q.verb < GIVE and not w.fits then
    pass = false
  end
end

for _, w in ipairs(asks) do
  local alg, q, s, raw, kind = w[1], w[2], w[3], w[5], w[6]
  local told, status, more = alg.answer(q, s), w.fits and PASSED or REFUSED, ''
  if q.verb == GIVE then
    local x, y = alg.give(q, s, q.x, q.y, q.mark)
    status, more, s.dirty = PASSED, pack('<I4I4', y, x), s.dirty or raw
  elseif q.verb == SETTLE then
    status = settle(alg, q, s)
  elseif q.verb == BAN then
    s.ban, s.dirty = q.ban > 0 and now + q.ban or 0, true
  elseif q.verb ~= PEEK and pass and (q.x > 0 or q.y > 0) then
    alg.take(q, s, q.x, q.y)
    s.dirty = true
    if q.verb == HOLD then
      hold(alg, q, s)
    end
  end
  local banned = s.ban > now
  if s.dirty or raw then
    local ms = math.ceil((math.max(alg.rest(q, s), s.ban) - now) / 1000) + SLACK
    if s.dirty then
      local head = string.char(kind, 0)
      if banned or s.due > 0 then
        head = string.char(kind, 1) .. pack('<dd', s.ban, s.due)
      end
      call('SET', q.key, head .. alg.pack(q, s), 'PX', ms)
    elseif call('PTTL', q.key) == -1 then
      call('PEXPIRE', q.key, ms) -- restore a removed TTL
    end
  end
  if banned then
    status, more = status + 16, more .. pack('<d', s.ban - now)
  end
  answer(string.char(status) .. told .. more)
end
return table.concat(out)
