-- Fast path for an allowed take of one key that appends a record while none has expired; see
-- bucket_quick.lua.
if #KEYS == 1 then
  local a, key = ARGV[1], KEYS[1]
  local _, verb, flags, ny, nx, my, mx, per, p = unpack('<BBBI4I4I4I4d', a)
  local floor = 0
  if verb == 16 or verb == 17 then
    verb, floor, a = verb - 16, unpack('<d', a, #a - 23), a:sub(1, -25)
  end
  if verb == 0 and flags == 0 and (nx > 0 or ny > 0) then
    local raw, cx, cy, last, plain = call('GET', key), 0, 0, now - per, true
    if raw then
      local kind, tail, ry, rx, first
      if #raw >= 30 and #raw < 4100 then
        kind, tail, ry, rx, first = unpack('<BBI4dd', raw)
        last = unpack('<d', raw, #raw - 15)
      end
      plain = kind == 4 and tail == 0 and now - first < per and last < now
        and (p > #a or now - last < unpack('<d', a, p))
      cx, cy = rx, ry
    end
    if plain and cx * 4294967296 + cy >= floor then
      local x, y = cx + nx, cy + ny
      if y >= 4294967296 then
        x, y = x + 1, y - 4294967296
      end
      if x < mx or x == mx and y <= my then
        local head = pack('<BBI4d', 4, 0, y, x)
        local ms = math.ceil(per / 1000) + 1000
        call('SET', key, head .. (raw and raw:sub(15) or '') .. pack('<dI4I4', now, ny, nx), 'PX', ms)
        return pack('<BBdI4I4dd', 33, 1, now, cy, cx, last + per - now, 0)
      end
    end
  end
end
