-- Sliding window: the counts of the current and the previous window. The previous count is
-- weighted by its overlap with the last period, and rounded down.
local sliding = {}

-- digits of a whole number below 2^63, of 16 bits each, the lowest first.
local function digits(hi, lo)
  return { lo % 65536, math.floor(lo / 65536), hi % 65536, math.floor(hi / 65536) }
end

local function product(a, b)
  local r = { 0, 0, 0, 0, 0, 0, 0, 0 }
  for i = 1, 4 do
    local carry = 0
    for j = 1, 4 do
      local v = r[i + j - 1] + a[i] * b[j] + carry
      r[i + j - 1] = v % 65536
      carry = math.floor(v / 65536)
    end
    r[i + 4] = carry
  end
  return r
end

-- within reports whether a·m <= b·k, of counts a and b and times m and k, exactly.
local function within(ax, ay, m, bx, by, k)
  local l, r = (ax * WORD + ay) * m, (bx * WORD + by) * k
  if l < 9007199254740992 and r < 9007199254740992 then
    return l <= r
  end
  local a = product(digits(ax, ay), digits(math.floor(m / WORD), m % WORD))
  local b = product(digits(bx, by), digits(math.floor(k / WORD), k % WORD))
  for i = 8, 1, -1 do
    if a[i] ~= b[i] then
      return a[i] < b[i]
    end
  end
  return true
end

-- part returns count·left/per, rounded down and capped, because doubles round the largest count up
-- to 2^63.
local function part(x, y, left, per)
  local v = math.floor((x * WORD + y) * left / per)
  return plus(0, 0, math.floor(v / WORD), v % WORD)
end

function sliding.read(a)
  local q, p = counted(a)
  q.per, p = unpack('<d', a, p)
  q.from = now - math.fmod(now, q.per)
  q.left = q.from + q.per - now
  return q, p
end

function sliding.open(q, raw, at)
  local s = { cx = 0, cy = 0, bx = 0, by = 0 }
  if not raw then
    return s
  end
  local from, per, cy, cx, by, bx = unpack('<ddI4I4I4I4', raw, at)
  local to = from + per
  s.dirty = per ~= q.per
  if per == q.per and from == q.from then
    s.cx, s.cy, s.bx, s.by = cx, cy, bx, by
  elseif per == q.per and to == q.from then
    s.bx, s.by = cx, cy
  elseif from > now then
    -- The clock went back: count the usage in the current window, up to the limit.
    local x, y = plus(cx, cy, bx, by)
    if less(q.mx, q.my, x, y) then
      x, y = q.mx, q.my
    end
    if less(x, y, cx, cy) then
      x, y = cx, cy
    end
    s.cx, s.cy, s.dirty = x, y, true
  elseif per ~= q.per and now < to then
    s.cx, s.cy = plus(cx, cy, part(bx, by, to - now, per))
  elseif per ~= q.per and now < to + per then
    s.cx, s.cy = part(cx, cy, to + per - now, per)
  end
  return s
end

function sliding.fits(q, s)
  local x, y = add(s.cx, s.cy, q.x, q.y, WORD)
  if less(q.mx, q.my, x, y) or less(q.mx, q.my, q.x, q.y) then
    return false
  end
  x, y = sub(q.mx, q.my, x, y, WORD)
  x, y = add(x, y, 0, 1, WORD) -- a fraction of an event does not count
  return not within(x, y, q.per, s.bx, s.by, q.left)
end

function sliding.take(q, s, nx, ny)
  s.cx, s.cy = plus(s.cx, s.cy, nx, ny)
end

function sliding.charge(q, s, nx, ny, at)
  if at >= q.from then
    s.cx, s.cy = plus(s.cx, s.cy, nx, ny)
  elseif at >= q.from - q.per then
    s.bx, s.by = plus(s.bx, s.by, nx, ny)
  end
end

-- restore replaces the counts with n events of q.dates, after the first skip. Both numbers are weighted, as
-- the previous window's events are.
function sliding.restore(q, s, skip, n)
  s.cx, s.cy, s.bx, s.by = 0, 0, 0, 0
  for p = 1, #q.dates - 8, 24 do
    local age, events, weighted = unpack('<ddd', q.dates, p)
    local kept = math.min(weighted - skip, n)
    if kept > 0 then
      local x, y = amountOf(sliding, q, kept == weighted and events or math.ceil(events / weighted * kept))
      sliding.charge(q, s, x, y, now - age)
      n = n - kept
    end
    skip = math.max(skip - weighted, 0)
  end
end

function sliding.give(q, s, nx, ny, mark, reset)
  local gx, gy = 0, 0
  if reset then
    s.bx, s.by = 0, 0
  end
  if mark == 0 or mark == q.from then
    s.cx, s.cy, gx, gy = minus(s.cx, s.cy, nx, ny)
  elseif mark == q.from - q.per then
    s.bx, s.by, gx, gy = minus(s.bx, s.by, nx, ny)
  end
  return gx, gy
end

function sliding.used(q, s)
  return s.cx * WORD + s.cy + math.floor((s.bx * WORD + s.by) * q.left / q.per)
end

function sliding.t()
  return -1
end

function sliding.rest(q)
  return q.from + 2 * q.per
end

function sliding.mark(q, at)
  return at - math.fmod(at, q.per)
end

function sliding.pack(q, s)
  return pack('<ddI4I4I4I4d', q.from, q.per, s.cy, s.cx, s.by, s.bx, now)
end

function sliding.answer(q, s)
  return pack('<dI4I4I4I4', now, s.cy, s.cx, s.by, s.bx)
end

algs[SLIDING] = sliding
