-- Fast path for a take or peek of one key; see bucket_quick.lua.
if #KEYS == 1 then
  local a, key = ARGV[1], KEYS[1]
  local _, verb, flags, ny, nx, my, mx, from, p = unpack('<BBBI4I4I4I4d', a)
  local floor = 0
  if verb == 16 or verb == 17 then
    verb, floor, a = verb - 16, unpack('<d', a, #a - 23), a:sub(1, -25)
  end
  if verb < 2 and flags % 32 == 0 and flags < 64 then
    local to
    if flags == 32 then
      to, p = unpack('<d', a, 28)
    else
      to = from -- the period
      from = now - math.fmod(now, to)
      to = from + to
    end
    local raw, cx, cy, plain = call('GET', key), 0, 0, now >= from and now < to
    if raw and plain then
      local kind, tail, rf, rt, ry, rx, when
      if #raw == 34 then
        kind, tail, rf, rt, ry, rx, when = unpack('<BBddI4I4d', raw)
      end
      plain = kind == 2 and tail == 0 and (rf == from and rt == to or rt <= from)
        and (p > #a or now - when < unpack('<d', a, p))
      if rf == from then
        cx, cy = rx, ry
      end
    end
    if plain and cx * 4294967296 + cy >= floor then
      local x, y, status = cx + nx, cy + ny, 1
      if y >= 4294967296 then
        x, y = x + 1, y - 4294967296
      end
      if mx < x or mx == x and my < y then
        status = 0
      end
      if status == 1 and verb == 0 and (nx > 0 or ny > 0) then
        call('SET', key, pack('<BBddI4I4d', 2, 0, from, to, y, x, now), 'PX', math.ceil((to - now) / 1000) + 1000)
      elseif raw and call('PTTL', key) == -1 then
        call('PEXPIRE', key, math.ceil((to - now) / 1000) + 1000)
      end
      return pack('<BBdI4I4', 17, status, now, cy, cx)
    end
  end
end
