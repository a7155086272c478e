-- The start of every script. A double is exact only up to 2^53, so amounts are pairs x, y: x +
-- y/base for buckets and x·2^32 + y for counts. Times are whole microseconds, which are exact
-- until the year 2255.
local spread = unpack -- Lua's own, which struct's hides below
local unpack, pack, call = struct.unpack, struct.pack, redis.call
local time = call('TIME')
local now = time[1] * 1000000 + time[2]

-- Definitions shared by all algorithms. Throughout, q is a request, s the state of its key, and alg
-- its algorithm. T is a bucket's time to refill one event. Redis creates each function anew on every
-- call, so the general path avoids small helpers.
local algs = {}

local BUCKET, FIXED, SLIDING, LOG = 1, 2, 3, 4 -- kinds, which index algs
local DATED = 128 -- added to a request's kind
local TAKE, PEEK, RESERVE, HOLD, GIVE, SETTLE, BAN, EXPIRE = 0, 1, 2, 3, 4, 5, 6, 7
local OWED, SEEN, FINE, MANY, SWAP, CALENDAR, RESET, PAST = 1, 2, 4, 8, 16, 32, 64, 128
local WITH_NEXT, KEEP, REALIGN, GOSSIPED, LEASE = 128, 64, 32, 16, 8
local REFUSED, PASSED, MOVED, CHANGED, NOHOLD = 0, 1, 2, 3, 4
local BANNED, PROVISIONAL, OPEN_HOLDS = 16, 32, 64 -- added to a status
local NEEDS_ASIDE, NEEDS_CONVERSION, NEEDS_CHOICE, NEEDS_DATES = 0, 1, 2, 3
local SLACK = 1000         -- extra TTL in ms: Redis counts a TTL from slightly before now
local GRACE = 1200000000   -- µs for which an expired hold can still be settled
local MEMORY = 3600000000  -- minimum µs to keep an incarnation's last sequence number
local DATING = 50000       -- µs by which two calls can differ on the time of a change
local SKEW = 1000000       -- µs allowed for replication, and for the difference between clocks
local LEASED = 2000000     -- µs after a write in which unused leases may come back
local PAST_SIZE, MAX_PAST = 48, 32 -- bytes per earlier definition, and how many are kept
local MAX_ORDERED = 20     -- fields of an "aside" hash that a refund reads
local WORD = 4294967296    -- 2^32, the base of counts

local function has(flags, bit)
  return flags % (2 * bit) >= bit
end

local function less(ax, ay, bx, by)
  return ax < bx or ax == bx and ay < by
end

local function add(ax, ay, bx, by, base)
  local x, y = ax + bx, ay + by
  if y >= base then
    return x + 1, y - base
  end
  return x, y
end

local function sub(ax, ay, bx, by, base)
  local x, y = ax - bx, ay - by
  if y < 0 then
    return x - 1, y + base
  end
  return x, y
end

-- amountOf converts a number of events to an algorithm's units.
local function amountOf(alg, q, n)
  if alg.amount then
    return alg.amount(q, n)
  end
  return math.floor(n / WORD), n % WORD
end

-- Counts: pairs hi, lo of at most 2^63 - 1.
local function plus(ax, ay, bx, by)
  local x, y = add(ax, ay, bx, by, WORD)
  if x > 2147483647 then
    return 2147483647, WORD - 1
  end
  return x, y
end

-- minus subtracts up to n from a count. It returns the remainder and the amount subtracted.
local function minus(ax, ay, nx, ny)
  if less(ax, ay, nx, ny) then
    nx, ny = ax, ay
  end
  local x, y = sub(ax, ay, nx, ny, WORD)
  return x, y, nx, ny
end

-- counted reads the start of a window or log request: n and the limit.
local function counted(a)
  local q, p = { base = WORD }, nil
  q.y, q.x, q.my, q.mx, p = unpack('<I4I4I4I4', a, 4)
  return q, p
end

-- Token and leaky bucket (GCRA). A record stores when the bucket is full again, T (the time to
-- refill one event) and the time of the write. In a state, r is the time until the bucket is
-- full, negative if it already is, and u is max(r, 0). A record in debt also stores the burst,
-- so that a change of the limit can tell debt from permitted usage.
--
-- During a rollout, a larger bucket can leave more usage than this one holds. That excess is no
-- debt, but dropping it would refill the larger bucket at each take here. So it stays in the record,
-- added to both the usage and the burst, until this bucket is full again.
--
-- Times are pairs of whole µs and a fraction over q.base. A request has T in tw, tf, the time to refill
-- its burst in mw, mf, and that of its events in x, y.
local bucket = {}

function bucket.read(a, flags)
  local q, p = { tf = 0, base = 1, mf = 0 }, nil
  q.tw, q.mw, p = unpack('<dd', a, 4)
  if has(flags, FINE) then
    q.fine = true
    q.tf, q.base, q.mf, p = unpack('<ddd', a, p)
  end
  q.x, q.y = q.tw, q.tf
  if has(flags, MANY) then
    q.x, q.y, p = unpack('<dd', a, p)
  end
  -- Reservations and settled holds reach no further ahead than q.most. As in bucket.Limit.MaxDebt, that
  -- is the burst, plus a burst and bucket.FreshFor for each other node of 1,024.
  local OTHER_NODES, FRESH_FOR = 1023, 5000000
  local MAX_AHEAD = 4000000000000000 -- 127 years, which keeps now + q.most below 2^53
  q.most = math.min(q.mw + OTHER_NODES * (q.mw + FRESH_FOR + 1), MAX_AHEAD)
  return q, p
end

-- open returns the state of a record under the request's limit. If the record has another T, it returns
-- nil and a reply that asks the client for a swap; see retry_swap.go.
function bucket.open(q, raw, at)
  local s = { rx = -now, ry = 0, ux = 0, uy = 0, excess = 0 }
  if not raw then
    return s
  end

  -- 1. Parse one of the three forms of bucket.pack. The bucket is full again at x, y.
  local size = #raw - at + 1
  local writtenAt, x, y, tw, tf, base
  if size <= 24 then
    writtenAt, x, tw = unpack('<ddd', raw, at)
    y, tf, base = 0, 0, 1
  else
    writtenAt, x, y, tw, tf, base = unpack('<dddddd', raw, at)
  end
  local storedX, burstX, burstY = x, 0, 0
  if size >= 64 then
    burstX, burstY = unpack('<dd', raw, at + 48)
  end

  -- 2. If the clock went back, keep the same usage. See TestClockBack.
  if writtenAt > now then
    x, s.dirty = x - (writtenAt - now), true
  end

  -- 3. Adapt the usage to the request's limit.
  local sameT = tw == q.tw and tf == q.tf and base == q.base
  local inUse = x > now or x == now and y > 0
  if sameT then
    -- Usage up to the writer's burst was permitted, so what exceeds this burst is excess and no debt.
    -- A record without a burst was within it, unless 0.2.0 wrote it, which never stores one. So all of
    -- its usage counts as permitted only if the limit is known to have changed.
    local writersBurst = burstX
    if burstX == 0 and q.changed and not q.converted then
      writersBurst = storedX - writtenAt
    end
    s.excess = math.max(writersBurst - q.mw, 0)
    x = x - s.excess
  elseif inUse then
    local swap = q.swap
    local matches = swap and swap.x == storedX and swap.y == y and swap.tw == tw and swap.tf == tf and swap.base == base
    if not matches then
      return nil, pack('<Bdddddddddd', CHANGED, now, x, storedX, y, tw, tf, base, math.min(writtenAt, now), burstX, burstY)
    end
    local dropped = (x - now) * bucket.t(q) / (tw + tf / base) - (swap.newX - now)
    if swap.provisional == 1 and dropped > bucket.t(q) then -- more than rounding
      s.excess = math.floor(math.min(dropped, q.most))
    end
    x, y = swap.newX, swap.newY
    s.dirty = s.dirty or swap.provisional == 0
  elseif base ~= q.base then -- a full bucket needs no swap, but its fraction has the wrong denominator
    y = 0
  end

  -- 4. Make the times relative to now.
  if x <= now then
    s.excess = 0
  end
  s.rx, s.ry = x - now, y
  if s.rx >= 0 then
    s.ux, s.uy = s.rx, s.ry
  end
  return s
end

function bucket.fits(q, s)
  local x, y = add(s.ux, s.uy, q.x, q.y, q.base)
  if q.verb == RESERVE and (q.x > 0 or q.y > 0) then
    return not less(q.mw, q.mf, q.x, q.y) and x <= q.most
  end
  return not less(q.mw, q.mf, x, y)
end

local function setUntilFull(s, x, y)
  s.rx, s.ry, s.ux, s.uy = x, y, x, y
  if x < 0 then
    s.ux, s.uy = 0, 0
  end
end

function bucket.take(q, s, nx, ny)
  setUntilFull(s, add(s.ux, s.uy, nx, ny, q.base))
end

-- charge computes max(full time, at) + n, capped at most, or else at one burst of debt.
function bucket.charge(q, s, nx, ny, at, most)
  local x, y = s.rx, s.ry
  if less(x, y, at - now, 0) then
    x, y = at - now, 0
  end
  x, y = add(x, y, nx, ny, q.base)
  local ex, ey = add(q.mw, q.mf, q.mw, q.mf, q.base)
  if most then
    ex, ey = most, 0
  end
  if less(ex, ey, s.rx, s.ry) then
    ex, ey = s.rx, s.ry
  end
  if less(ex, ey, x, y) then
    x, y = ex, ey
  end
  setUntilFull(s, x, y)
end

function bucket.give(q, s, nx, ny, _, reset)
  local x, y = sub(s.ux, s.uy, nx, ny, q.base)
  if x < 0 or reset then
    x, y, s.excess = 0, 0, 0
  end
  setUntilFull(s, x, y)
  return 0, 0
end

-- events converts a time to events, and amount converts back. Both are exact below 2^53.
function bucket.events(q, x, y)
  return (x * q.base + y) / (q.tw * q.base + q.tf)
end

function bucket.amount(q, n)
  local y = math.fmod(n * q.tf, q.base)
  return n * q.tw + math.floor((n * q.tf - y) / q.base + 0.5), y
end

function bucket.used(q, s)
  return math.ceil(bucket.events(q, s.ux, s.uy))
end

function bucket.t(q)
  return q.tw + q.tf / q.base
end

function bucket.rest(q, s)
  return now + s.ux + 1
end

function bucket.mark(q, at)
  return at
end

function bucket.pack(q, s)
  if s.excess > 0 or less(q.mw, q.mf, s.ux, s.uy) then
    return pack('<dddddddd', now, now + s.rx + s.excess, s.ry, q.tw, q.tf, q.base, q.mw + s.excess, q.mf)
  elseif q.fine then
    return pack('<dddddd', now, now + s.rx, s.ry, q.tw, q.tf, q.base)
  end
  return pack('<ddd', now, now + s.rx, q.tw)
end

function bucket.answer(q, s)
  if q.fine then
    return pack('<dd', s.ux, s.uy)
  end
  return pack('<d', s.ux)
end

algs[BUCKET] = bucket

-- Fixed window. A record stores the latest window with usage, its count and the time of the
-- write. For calendar limits, the client sends the bounds of the current window.
local fixed = {}

function fixed.read(a, flags)
  local q, p = counted(a)
  if has(flags, CALENDAR) then
    q.from, q.to, p = unpack('<dd', a, p)
  else
    q.per, p = unpack('<d', a, p)
    q.from = now - math.fmod(now, q.per)
    q.to = q.from + q.per
  end
  return q, p
end

function fixed.open(q, raw, at)
  if now < q.from or now >= q.to then
    return nil, pack('<Bd', MOVED, now)
  end
  local s = { cx = 0, cy = 0 }
  if raw then
    local from, to, y, x = unpack('<ddI4I4', raw, at)
    -- Aligned differently, or ahead because the clock went back: count it in this window.
    if from == q.from or now < to then
      s.cx, s.cy, s.dirty = x, y, from ~= q.from or to ~= q.to
      s.samePeriod = math.abs((to - from) / (q.to - q.from) - 1) < 1 / 8 -- months have 28 to 31 days
    end
  end
  return s
end

function fixed.fits(q, s)
  local x, y = add(s.cx, s.cy, q.x, q.y, WORD)
  return not less(q.mx, q.my, x, y) and not less(q.mx, q.my, q.x, q.y)
end

function fixed.take(q, s, nx, ny)
  s.cx, s.cy = plus(s.cx, s.cy, nx, ny)
end

function fixed.charge(q, s, nx, ny, at)
  if at >= q.from then
    s.cx, s.cy = plus(s.cx, s.cy, nx, ny)
  end
end

function fixed.give(q, s, nx, ny, mark)
  if mark ~= 0 and mark ~= q.from then
    return 0, 0
  end
  local gx, gy
  s.cx, s.cy, gx, gy = minus(s.cx, s.cy, nx, ny)
  return gx, gy
end

function fixed.used(_, s)
  return s.cx * WORD + s.cy
end

function fixed.t()
  return 0
end

function fixed.rest(q)
  return q.to
end

function fixed.mark(q, at)
  return math.min(at, q.from)
end

function fixed.pack(q, s)
  return pack('<ddI4I4d', q.from, q.to, s.cy, s.cx, now)
end

function fixed.answer(q, s)
  return pack('<dI4I4', now, s.cy, s.cx)
end

algs[FIXED] = fixed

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

-- Sliding log: a total, followed by a 16-byte record per timestamp, oldest first. The total's
-- high word is unbounded, because usage reported by nodes can overflow a count. Most takes read
-- only the two ends of the log.
local log = {}
local RECORDS, GRAINS, NEAR = 256, 128, 500000

function log.read(a)
  local q, p = counted(a)
  q.per, p = unpack('<d', a, p)
  return q, p
end

-- record reads the record at offset p.
local function record(text, p)
  local at, y, x = unpack('<dI4I4', text, p)
  return at, x, y
end

local function records(text)
  local all = {}
  for p = 1, #text, 16 do
    local at, x, y = record(text, p)
    all[#all + 1] = { at, x, y }
  end
  return all
end

local function text(all)
  local parts = {}
  for i = 1, #all do
    local e = all[i]
    if e[2] > 0 or e[3] > 0 then
      parts[#parts + 1] = pack('<dI4I4', e[1], e[3], e[2])
    end
  end
  return table.concat(parts)
end

function log.open(q, raw, at)
  local s = { cx = 0, cy = 0, text = '' }
  if not raw then
    return s
  end
  s.cy, s.cx = unpack('<I4d', raw, at)
  local p = at + 12
  while p < #raw do
    local when, x, y = record(raw, p)
    if now - when < q.per then
      break
    end
    s.cx, s.cy = minus(s.cx, s.cy, x, y)
    p = p + 16
  end
  s.text = raw:sub(p)
  if #s.text > 0 and record(s.text, #s.text - 15) - now > q.per then
    s.cx, s.cy = plus(s.cx, s.cy, 0, 0) -- the clock went back: it counts as of now
    s.text, s.dirty = pack('<dI4I4', now, s.cy, s.cx), true
  end
  return s
end

function log.fits(q, s)
  local x, y = add(s.cx, s.cy, q.x, q.y, WORD)
  return not less(q.mx, q.my, x, y) and not less(q.mx, q.my, q.x, q.y)
end

-- coarsen merges the records in each slice of the period into the latest of them.
local function coarsen(q, s)
  local grain = math.floor((q.per - 1) / GRAINS) + 1
  while #s.text >= 16 * RECORDS do
    local few, last = {}, nil
    for _, e in ipairs(records(s.text)) do
      if last and math.floor(last[1] / grain) == math.floor(e[1] / grain) then
        last[1] = e[1]
        last[2], last[3] = plus(last[2], last[3], e[2], e[3])
      else
        last = e
        few[#few + 1] = e
      end
    end
    s.text, grain = text(few), 2 * grain
  end
end

-- put adds n events at a time, to an existing record or a new one in order.
local function put(q, s, nx, ny, at)
  s.cx, s.cy = add(s.cx, s.cy, nx, ny, WORD)
  local size = #s.text
  local last, x, y = -1, 0, 0
  if size > 0 then
    last, x, y = record(s.text, size - 15)
  end
  if at == last then
    x, y = plus(x, y, nx, ny)
    s.text = s.text:sub(1, size - 16) .. pack('<dI4I4', at, y, x)
    return
  end
  if size >= 16 * RECORDS then
    coarsen(q, s)
  end
  if at > last then
    s.text = s.text .. pack('<dI4I4', at, ny, nx)
    return
  end
  local all = records(s.text)
  local i = #all
  while i > 0 and all[i][1] > at do
    i = i - 1
  end
  if i > 0 and all[i][1] == at then
    all[i][2], all[i][3] = plus(all[i][2], all[i][3], nx, ny)
  else
    table.insert(all, i + 1, { at, nx, ny })
  end
  s.text = text(all)
end

function log.take(q, s, nx, ny)
  put(q, s, nx, ny, now)
end

function log.charge(q, s, nx, ny, at)
  if now - at < q.per then
    put(q, s, nx, ny, at)
  end
end

-- trim removes n events from a flat list of records' fields, from the record at index i on in the given direction.
local function trim(fields, n, i, step)
  while n > 0 do
    local events = fields[i + 2] * WORD + fields[i + 1]
    if events > n then
      fields[i + 2], fields[i + 1] = amountOf(log, nil, events - n)
      break
    end
    n, i = n - events, i + step
  end
  return i -- the nearest record that is left
end

-- restore replaces the log with n of the total events in q.dates, after the first skip. These are records with
-- ages in place of times. It converts them with one unpack and one pack: a call for each record would take
-- half as long again, and other calls wait when many keys are restored together.
function log.restore(q, s, skip, n, total)
  local count = (#q.dates - 8) / 16
  local fields = { unpack('<' .. string.rep('dI4I4', count), q.dates) }
  local first = trim(fields, skip, 1, 3)
  local last = trim(fields, total - skip - n, 3 * count - 2, -3)
  for i = first, last, 3 do
    fields[i] = now - fields[i]
  end
  s.cx, s.cy = amountOf(log, q, math.min(total - skip, n))
  s.text = pack('<' .. string.rep('dI4I4', (last - first) / 3 + 1), spread(fields, first, last + 2))
end

-- give removes events: first at or before the mark, then after it, nearest first. As in memory, a
-- long log prefers events that are NEAR the mark to much older ones.
function log.give(q, s, nx, ny, mark)
  if mark == 0 then
    mark = now
  end
  if now - mark >= q.per then
    return 0, 0
  end
  local gx, gy = 0, 0
  s.cx, s.cy, gx, gy = minus(s.cx, s.cy, nx, ny)
  local all, left, i = records(s.text), { gx, gy }, 0
  local function out(e)
    local tx, ty
    e[2], e[3], tx, ty = minus(e[2], e[3], left[1], left[2])
    left[1], left[2] = sub(left[1], left[2], tx, ty, WORD)
  end
  while i < #all and all[i + 1][1] <= mark do
    i = i + 1
  end
  if q.per >= 100 * NEAR then
    local after = all[i + 1] and all[i + 1][1] - mark
    if i > 0 and after and after <= NEAR and after < mark - all[i][1] then
      i = i + 1
    end
    for j = i, 1, -1 do
      if all[j][1] < mark - NEAR then
        break
      end
      out(all[j])
    end
    for j = i + 1, #all do
      if all[j][1] > mark + NEAR then
        break
      end
      out(all[j])
    end
  end
  for j = i, 1, -1 do
    out(all[j])
  end
  for j = i + 1, #all do
    out(all[j])
  end
  s.text, s.refunded = text(all), true
  return gx, gy
end

function log.used(_, s)
  return s.cx * WORD + s.cy
end

function log.t()
  return -2
end

-- lasts returns the time until the newest event expires.
local function lasts(q, s)
  if #s.text == 0 then
    return 0
  end
  return record(s.text, #s.text - 15) + q.per - now
end

function log.rest(q, s)
  return now + lasts(q, s)
end

function log.mark(q, at)
  return at
end

-- wait returns the time until n events fit, or -1 if they never will.
local function wait(q, s)
  if less(q.mx, q.my, q.x, q.y) then
    return -1
  end
  local rx, ry = sub(q.mx, q.my, q.x, q.y, WORD)
  local x, y = s.cx, s.cy
  for p = 1, #s.text, 16 do
    if not less(rx, ry, x, y) then
      return 0
    end
    local at, ex, ey = record(s.text, p)
    x, y = sub(x, y, ex, ey, WORD)
    if not less(rx, ry, x, y) then
      return at + q.per - now
    end
  end
  return 0
end

-- A log is dated by its newest event. If that precedes a refund or the limit's last change, pack prepends
-- an empty event at -now, which every version of open drops as expired. A hold, a ban or an
-- override that ends keeps the record beyond its period. Nodes may forget that period, so it
-- follows in the same form.
function log.pack(q, s)
  local head = pack('<I4d', s.cy, s.cx)
  if s.due > 0 or s.ban > now or q.ends then
    head = head .. pack('<dI4I4dI4I4', -now, 0, 0, -q.per, 0, 0)
  elseif s.refunded or q.changed and (#s.text == 0 or record(s.text, #s.text - 15) <= q.changed) then
    head = head .. pack('<dI4I4', -now, 0, 0)
  end
  return head .. s.text
end

function log.answer(q, s)
  local x, y = plus(s.cx, s.cy, 0, 0)
  return pack('<dI4I4dd', now, y, x, lasts(q, s), wait(q, s))
end

algs[LOG] = log

-- The "aside" hash of a key stores what does not fit its record:
--
--   h<id>           a hold                                                holds.lua
--   r               the events that holds have refunded to a bucket       holds.lua
--   d               the definitions that holds have outlived              holds.lua
--   s               the restores of gossiped usage                        restore.lua
--   q<incarnation>  the last pending write applied from that incarnation  pending.lua
--
-- A script that uses it must declare it in KEYS. Redis then rejects the call
-- while a slot migration has moved only one of the two keys, which would duplicate the hash.
local HOLD_FIELD, SEQUENCE_FIELD = 104, 113 -- the bytes h and q

local function beside(q)
  return q.key .. ' aside'
end

local function declared(q)
  for i = #ARGV + 1, #KEYS do
    if KEYS[i] == beside(q) then
      return true
    end
  end
  return false
end

-- getField and setField access the hash. The changes of a request that must not write stay in q.scratch.
local function getField(q, field)
  return q.scratch and q.scratch[field] or call('HGET', beside(q), field)
end

local function setField(q, field, value)
  if q.scratch then
    q.scratch[field] = value
  else
    call('HSET', beside(q), field, value)
  end
end

-- checkMemory fails if Redis is full. Redis enforces maxmemory only on a script's first write,
-- and exempts HDEL and PEXPIRE, so this SET that changes nothing must precede them.
local function checkMemory(q)
  call('SET', q.key, '', 'PX', 1, q.exists and 'NX' or 'XX')
end

-- remember sets a field and extends the hash's TTL to a given time. It also tries the TTL
-- command first, so that a user without that permission never leaves a key with no TTL.
local function remember(q, field, value, till)
  local name, ms = beside(q), math.ceil((till - now) / 1000) + SLACK
  local left = call('PTTL', name)
  if left < ms then
    checkMemory(q)
    call('PEXPIRE', name, ms)
  else
    ms = left
  end
  call('HSET', name, field, value)
  call('PEXPIRE', name, ms)
end

-- Restores of usage that Redis has lost; see "Restoring usage" in strict/README.md. A node that
-- gossips sends q.floor, the usage that it knew at q.countedAt. It has every update up to q.informedAt.

-- fingerprint returns the parts of a record's body that any refund changes.
local function fingerprint(body)
  return body:sub(1, 20) .. body:sub(-20)
end

-- loadRestores reads the field s into q.restores, once, and returns that. From then on, writing the
-- record also calls saveRestores, so only a request that has declared the hash may call it.
--
--   at           the time of the last restore
--   advance      restored events that may still arrive in pending writes and settlements from before then,
--                since gossiped usage includes those; see reconcile and unrestored
--   refundedBy   the record has had no later refund, as long as it has this fingerprint
--
-- Earlier releases store only at.
local function loadRestores(q)
  if not q.restores then
    local r, text = { at = 0, advance = 0 }, call('HGET', beside(q), 's')
    if text and #text >= 24 then
      r.at, r.advance, r.refundedBy = unpack('<ddd', text)
      r.fingerprint = text:sub(25)
    elseif text then
      r.at, r.advance = unpack('<d', text), math.huge
    end
    q.restores = r
  end
  return q.restores
end

-- noteRestore records that n events were added on the evidence of gossip.
local function noteRestore(q, n)
  local r = loadRestores(q)
  r.at, r.advance, r.dirty = now, r.advance + math.max(n, 0), true
end

-- saveRestores must precede the write of the record with the given body; see checkMemory.
local function saveRestores(alg, q, s, body)
  local r, o = q.restores, q.owed
  local mayHaveRefunded = q.verb >= HOLD or s.lapsedAt or q.realigned or q.swap or o and o.canceled > 0
  local lastRefund = mayHaveRefunded and now or math.min(s.refundedBy, now)
  local value = pack('<ddd', r.at, r.advance, lastRefund) .. fingerprint(body)
  if r.dirty then
    remember(q, 's', value, math.max(alg.rest(q, s), now) + MEMORY)
  elseif q.near and o then -- owe has given the hash a TTL
    call('HSET', beside(q), 's', value)
  end
end

-- refundedBy returns the latest time at which a key may have had a refund. After one, a window's record
-- stays, and that of a bucket or log lasts for another second.
local function refundedBy(kind, q, s, body)
  if not body and (kind == FIXED or kind == SLIDING) then
    return -math.huge
  elseif not body then
    -- q.informedAt is the replication lag plus SKEW ago, so a node restores the missing record
    -- only if its lag is below 3 s.
    local maxLag = 3 * SKEW
    return now - maxLag - SKEW
  end
  if q.near and declared(q) then -- flushes keep writing the record, so its age says too little
    local r = loadRestores(q)
    if r.fingerprint == fingerprint(body) then
      return r.refundedBy
    end
  end
  return s.writtenAt > 0 and s.writtenAt or math.huge -- earlier releases do not date an empty log
end

-- mayRaise reports whether a request's floor, the usage that its node knows by gossip, is at most the true
-- usage, provided that the node has every update up to refundedBy.
local function mayRaise(q, s)
  local redefined = q.exists and not q.sameKind or q.realigned or q.swap
  return not (redefined or q.readOnly or s.due > now or s.stamp > 0 or now > q.countedAt + SKEW)
end

-- restoreDated replaces the usage of a sliding window or log with n events of q.dates. Dated now, they would
-- deny a valid caller for up to a period. It leaves out the oldest events as far as they exceed the limit, and
-- then the newest, which the node's later writes bring.
local function restoreDated(alg, q, s, n)
  local total = unpack('<d', q.dates, #q.dates - 7)
  local excess = total - math.max(n, q.mx * WORD + q.my)
  alg.restore(q, s, math.max(excess, 0), n, total)
end

-- raise brings the usage up to a request's floor, or notes that a later request could.
local function raise(alg, q, s)
  local missing, tolerance = q.floor - alg.used(q, s), 0
  local busy = q.exists and s.writtenAt >= q.informedAt
  local flush = q.owed and q.verb == PEEK
  if busy and flush then
    -- The peers' flushes are always on their way to a busy key, and the floor includes them. So 995
    -- events under a floor of 1,000 are no sign of a loss, and only more than 1% is.
    local inFlight = q.floor / 100
    tolerance = inFlight + q.owed.canceled
  end
  if missing <= tolerance then
    return
  end
  local holdsEnded = s.due == 0 and (s.lapsedAt or 0) < now - SKEW -- on the nodes too
  if holdsEnded and s.refundedBy < q.informedAt then
    if q.dates then -- up to the limit: events with dates need none of the floor's margin
      restoreDated(alg, q, s, q.mx * WORD + q.my)
      missing = missing + alg.used(q, s) - q.floor
    else
      local x, y = amountOf(alg, q, missing)
      alg.charge(q, s, x, y, now)
    end
    noteRestore(q, missing)
    s.dirty = true
  elseif q.owed or q.exists and s.refundedBy <= now then
    s.inDoubt = true
  end
end

-- Holds: takes that are refunded at a deadline unless they are settled first. A hold's field has ten doubles:
--
--   byte  1  till     the deadline
--         9  mark     of its take
--        17  x, y     its amount while it is open; expiry and reset set it to zero
--        33  t, base  the units of the amounts; t is alg.t: a bucket's T, or 0, -1 and -2 for a fixed
--                     window, a sliding window and a log
--        49  at       when it was made
--        57  ahead    the usage ahead of it (see refund), plus the field r at that time
--        65  kx, ky   the amount that is paid for, which a settlement does not charge again
--
-- Release 0.1.0 stores only the bytes before at.
local HOLD_AT, HOLD_AHEAD, HOLD_PAID = 49, 57, 65

-- keepHolds makes the hash outlive a record with the given TTL, since an expired hold is refunded
-- only at the key's next use. Takes do not declare the hash, and can add a bucket's burst.
local function keepHolds(q, ms)
  ms = ms + math.ceil((q.mw or 0) / 1000)
  if call('PTTL', beside(q)) < ms then
    call('PEXPIRE', beside(q), ms)
  end
end

local function packHold(alg, q, h)
  return pack('<dddddddddd', h.till, h.mark, h.x, h.y, alg.t(q), q.base, h.at, h.ahead, h.kx, h.ky)
end

-- unpackHold returns a hold in the units of the current limit, with the amount that counts in kx, ky.
-- Its x, y are zero, so packing it again closes it; open says whether it was open.
local function unpackHold(alg, q, text)
  local till, mark, x, y, heldT, heldBase = unpack('<dddddd', text)
  local h = { till = till, mark = mark, at = mark, ahead = 0, x = 0, y = 0, kx = x, ky = y }
  h.heldT, h.open = heldT, x > 0 or y > 0
  if #text >= HOLD_AT then
    h.at, h.ahead, h.kx, h.ky = unpack('<dddd', text, HOLD_AT)
    h.mark = alg.mark(q, h.at)
  end
  local currentT = alg.t(q)
  local wasBucket, isBucket = heldT > 0, currentT > 0
  local otherAlgorithm = heldT ~= currentT and not (wasBucket and isBucket)
  local otherUnits = (wasBucket or isBucket) and (heldT ~= currentT or heldBase ~= q.base)
  if otherAlgorithm and not q.changed and q.verb ~= EXPIRE then
    h.kx, h.ky = 0, 0 -- an unobserved change of algorithm reset the key
  elseif otherUnits then -- 5 s at T = 1 s are 5 events, or 10 s at T = 2 s; see TestHoldOfAChangedLimit
    local events = wasBucket and math.floor((h.kx + h.ky / heldBase) / heldT + 0.5) or h.kx * WORD + h.ky
    h.kx, h.ky = amountOf(alg, q, events)
  end
  return h
end

-- refunded returns how many events the key's holds have refunded to a bucket.
local function refunded(q)
  local total = getField(q, 'r')
  return total and unpack('<d', total) or 0
end

-- outlived returns the definitions that the key's holds have outlived, oldest first. A node may know
-- only the last change of an override, so each conversion adds to a stored list. That begins with the
-- time of the last one. A request dates its entries by their age at q.changed. The result is cached in q.
local function outlived(q)
  if not q.outlived then
    local stored = call('HGET', beside(q), 'd') or pack('<d', 0)
    local list = stored:sub(9)
    for p = 1, #(q.past or ''), PAST_SIZE do
      local to = q.changed - unpack('<d', q.past, p)
      if q.converted or to > unpack('<d', stored) + DATING then
        list = list .. pack('<d', to) .. q.past:sub(p + 8, p + PAST_SIZE - 1)
      end
    end
    q.outlived = list:sub(-MAX_PAST * PAST_SIZE)
  end
  return q.outlived
end

-- regained returns how many of a hold's events had refilled by the time at, and the time as of which
-- the others count. It returns nil if they all expired under an earlier definition.
--
-- For example, a hold begins behind 4 events. The bucket refills 1 a second for 3 s, and after a change 2
-- a second for 2 s. Of those 7 events, the first 4 were ahead, so 3 are the hold's. See TestRegained.
local function regained(alg, q, h, at, ahead)
  local refilled = 0
  local from = h.at -- the start of the time that refilled does not cover yet
  local countedAt = h.at
  local past = outlived(q)
  for p = 1, #past, PAST_SIZE do
    -- A bucket has T = num/base. For the other fields, see retention and movesEvents in change_past.go.
    local ended, num, base, align, back, moves = unpack('<dddddd', past, p)
    local wasBucket = num > 0
    -- A hold that was made under a bucket stays one if this node dates the change to it slightly later.
    local misdated = not wasBucket and h.heldT > 0 and ended - h.at <= DATING
    if ended > h.at and not misdated then
      if wasBucket then
        refilled = refilled + math.floor(math.max(math.min(ended, at) - from, 0) * base / num)
      else
        local oldestKept = ended - (align > 0 and math.fmod(ended, align) or 0) - back
        if countedAt < oldestKept then
          return nil
        end
        ahead = 0 -- only a bucket refills in order
      end
      from = ended
      if moves == 1 then
        countedAt = ended
      end
    end
  end
  if alg.events then -- the current definition is a bucket
    local slowedUndated = not q.past and from == h.at and h.heldT > 0 and h.heldT < alg.t(q)
    if slowedUndated then -- assume the faster rate throughout, which refunds less
      refilled = math.floor((at - from) / h.heldT)
    else
      refilled = refilled + math.floor(alg.events(q, math.max(at - from, 0), 0))
    end
  end
  return math.max(refilled - ahead, 0), countedAt
end

-- noteRefund removes n events that h has refunded from the usage ahead of later holds. Raising the
-- total in r does that for all holds, so it adds n back to the earlier ones. If the key has too many
-- to list, it leaves that out, and they refund less.
local function noteRefund(q, h, total, n)
  local name = beside(q)
  setField(q, 'r', pack('<d', total + n))
  local size = call('HLEN', name)
  local all = size > 2 and size <= MAX_ORDERED and call('HGETALL', name) or {} -- two are h itself and r
  for i = 1, #all, 2 do
    local field = all[i]
    local text = q.scratch and q.scratch[field] or all[i + 1]
    if field:byte(1) == HOLD_FIELD and #text >= HOLD_AT then
      local at, ahead = unpack('<dd', text, HOLD_AT)
      local earlier = at < h.at or at == h.at and ahead < h.ahead
      if earlier then
        setField(q, field, text:sub(1, HOLD_AHEAD - 1) .. pack('<d', ahead + n) .. text:sub(HOLD_PAID))
      end
    end
  end
end

-- refund lowers a hold to x, y as of a given time. A bucket refills its oldest usage first, and
-- what has refilled cannot come back again. The usage ahead of a hold is what the bucket had
-- when the hold began, less what earlier holds have refunded since.
local function refund(alg, q, s, h, x, y, at)
  local total = (alg.events or h.ahead > 0) and refunded(q) or 0
  local gone, countedAt = regained(alg, q, h, at, math.max(h.ahead - total, 0))
  if not gone then
    if h.till <= at and alg.t(q) == 0 then -- a fixed window charges a late settlement in full
      h.kx, h.ky = 0, 0
    end
    return
  end
  local gx, gy = amountOf(alg, q, gone)
  if less(x, y, gx, gy) then
    x, y = gx, gy
  end
  if not less(x, y, h.kx, h.ky) then
    return
  end
  if alg.events then
    local n = math.floor(alg.events(q, sub(h.kx, h.ky, x, y, q.base)) + 0.5)
    noteRefund(q, h, total, n)
  end
  local nx, ny = sub(h.kx, h.ky, x, y, q.base)
  alg.give(q, s, nx, ny, countedAt == h.at and h.mark or alg.mark(q, countedAt))
  h.kx, h.ky = x, y
end

-- lapse refunds expired holds, in order, and records when the next one expires.
local function lapse(alg, q, s)
  local name, due, expired = beside(q), 0, {}
  local all = call('HGETALL', name)
  if not q.scratch then
    checkMemory(q)
  end
  for i = 1, #all, 2 do
    if all[i]:byte(1) == HOLD_FIELD then
      local till, _, x, y = unpack('<dddd', all[i + 1])
      if till <= now and (x > 0 or y > 0) then
        expired[#expired + 1] = { field = all[i], till = till }
      elseif till + GRACE <= now and not q.scratch then
        call('HDEL', name, all[i])
      elseif till > now and (due == 0 or till < due) then
        due = till
      end
    end
  end
  table.sort(expired, function(a, b) return a.till < b.till end)
  for _, e in ipairs(expired) do
    local h = unpackHold(alg, q, getField(q, e.field)) -- an earlier refund may have changed it
    if h.till >= s.due then -- otherwise its events were in a record that has expired
      refund(alg, q, s, h, 0, 0, h.till)
    end
    setField(q, e.field, packHold(alg, q, h))
    s.lapsedAt = e.till
  end
  if not q.scratch then
    s.due, s.dirty = due, true
  end
end

-- clearHolds keeps a key's holds from refunding what a reset refunds. They can still be settled.
local function clearHolds(alg, q)
  local all = call('HGETALL', beside(q))
  for i = 1, #all, 2 do
    if all[i]:byte(1) == HOLD_FIELD then
      call('HSET', beside(q), all[i], packHold(alg, q, unpackHold(alg, q, all[i + 1])))
    end
  end
end

-- hold records a hold. It must precede the take.
local function hold(alg, q, s)
  local h = { till = now + q.ttl, mark = alg.mark(q, now), at = now, ahead = 0, x = q.x, y = q.y, kx = q.x, ky = q.y }
  if alg.events then
    h.ahead = math.ceil(alg.events(q, s.ux, s.uy)) + refunded(q)
  end
  remember(q, 'h' .. q.id, packHold(alg, q, h), h.till + GRACE)
  if s.due == 0 or h.till < s.due then
    s.due = h.till
  end
end

-- hasHolds reports whether a hash has holds, or too many fields to find out.
local function hasHolds(name)
  local size = call('HLEN', name)
  local all = size > 0 and size <= MAX_ORDERED and call('HGETALL', name) or {}
  for i = 1, #all, 2 do
    if all[i]:byte(1) == HOLD_FIELD then
      return true
    end
  end
  return size > MAX_ORDERED
end

-- unrestored returns the part of a settlement's charge x, y that no restore has counted. The nodes settle
-- first, so their usage can bring the charge before the settlement does. Like a pending write, it then uses
-- up the advance. A restore from before the nodes settled cannot include it.
--
-- For example, a hold of 6 is settled at 4 during an outage, and expires here. A take's floor restores the 4,
-- and the retried settlement would add them again. See TestSettlementAfterARestore.
local function unrestored(alg, q, h, x, y)
  local r = loadRestores(q)
  local settledAt = now - q.settledFor - SKEW / 10 -- allows for the time that the call has taken
  if r.at <= math.max(h.at, settledAt) or r.advance == 0 then
    return x, y
  end
  local n = alg.events and math.floor(alg.events(q, x, y) + 0.5) or x * WORD + y
  local restored = math.min(r.advance, n)
  r.advance, r.dirty = r.advance - restored, true
  return amountOf(alg, q, n - restored)
end

-- settle replaces a hold's amount with the actual usage x, y. Any excess is consumed now.
local function settle(alg, q, s)
  local name = beside(q)
  local text = call('HGET', name, 'h' .. q.id)
  local h = text and unpackHold(alg, q, text)
  if not h or h.till + GRACE <= now then
    return NOHOLD
  end
  checkMemory(q)
  if not s.foreign then
    if less(h.kx, h.ky, q.x, q.y) then
      local x, y = unrestored(alg, q, h, sub(q.x, q.y, h.kx, h.ky, q.base))
      if x > 0 or y > 0 then
        alg.charge(q, s, x, y, now, q.most)
      end
    elseif h.open and h.till > now then
      refund(alg, q, s, h, q.x, q.y, now)
    end
    s.dirty = true
  end
  call('HDEL', name, 'h' .. q.id)
  if not hasHolds(name) then
    call('HDEL', name, 'r', 'd')
    s.due = 0
  end
  return PASSED
end

-- Pending writes: usage that a node has allowed without Redis. A request carries one in q.owed:
--
--   incarnation, sx, sy  its sender and sequence number, by which a retry is recognized
--   n and x, y           its events, as a count and in the algorithm's units
--   age, since           µs since they count, and since the first of them
--   unsure               those of them that a call with a lost reply may have counted
--   canceled             further events, which refunds have removed from it
--   nodeUsed             the key's usage on its node
--   delayed              1 if a failure has held it up
--   overtaken            set by owe: it is a bucket's, and its events that may have refilled are in doubt

-- forget drops the sequence numbers of incarnations that have been silent for MEMORY.
local function forget(q)
  local name = beside(q)
  if call('HLEN', name) < 64 then
    return
  end
  checkMemory(q)
  local all = call('HGETALL', name)
  for i = 1, #all, 2 do
    if all[i]:byte(1) == SEQUENCE_FIELD and unpack('<d', all[i + 1], 9) + MEMORY < now then
      call('HDEL', name, all[i])
    end
  end
end

-- unexpired returns how many events of a pending write still count.
local function unexpired(alg, q)
  local o, empty = q.owed, alg.open(q)
  alg.charge(q, empty, o.x, o.y, now - o.age, q.cap)
  return math.min(alg.used(q, empty), o.n)
end

-- reconcile applies a pending write whose events the record may include by another route: a call whose
-- reply was lost, or a restore that has crossed the write. The restore may also include events that the node
-- has refunded since. Whatever is in doubt counts only up to the node's own count.
--
-- For a write of 10 events from a node that counts 50 (see TestReconcile):
--
--   unsure  canceled  advance  Redis has  least  lacking  added
--   3       0         -        40         7      10       10     the lost calls never ran
--   3       0         -        43         7      7        7      they did
--   3       0         -        60         7      -10      7      other nodes' usage hides which
--   0       0         6        50         4      0        4      the restore brought 6 of the 10
--   0       2         12       52         -2     -2       -2     it brought all, and 2 since refunded
--   3       0         10       53         -3     -3       -3     it brought all, and then the lost calls ran
local function reconcile(alg, q, s, crossed)
  local o, before = q.owed, alg.used(q, s)
  local least = o.n - o.unsure -- the events that the record cannot have yet
  if o.overtaken then
    least = math.max(unexpired(alg, q) - o.unsure, 0)
  end
  local lacking = o.nodeUsed - before
  if crossed then
    local r = loadRestores(q)
    local events = unexpired(alg, q)
    local neverSent = math.max(events - o.unsure, 0)
    -- A lost call can run after the restore that has brought its events. Unless they are in restored
    -- too, they count twice for good. See TestLostTakeAfterARestore.
    local restored = math.min(r.advance, events + o.canceled) -- this write's part of the advance
    least = neverSent - restored
    r.advance, r.dirty = r.advance - restored, true
    if q.near and o.since < SKEW and o.unsure == 0 then
      lacking = math.min(lacking, 0) -- the node's count may lack a refund, and its recheck adds the rest
    end
  end
  local added = math.min(math.max(lacking, least), o.n)
  local x, y = amountOf(alg, q, math.abs(added))
  if added < 0 then
    alg.give(q, s, x, y, 0)
  elseif added > 0 then
    -- An overtaken write has lost the whole events that have refilled, so only the rest of its age is left.
    -- Without that rest, an event from 50 s ago would block a limit of 1/min for another minute.
    local age = o.overtaken and math.floor(o.age % alg.t(q)) or o.age
    alg.charge(q, s, x, y, now - age, q.cap)
  end
  if q.floor and added > least then -- the rest came from gossip, and may be in other nodes' writes
    noteRestore(q, alg.used(q, s) - before - least)
  end
end

-- owe applies a pending write, unless it was already applied or is part of this request's restore.
local function owe(alg, q, s, restored)
  local o, crossed = q.owed, false
  if q.floor then
    local sentAt = math.max(math.min(q.countedAt, now), now - 2 * SKEW)
    crossed = loadRestores(q).at >= sentAt - o.since
  end

  -- A bucket's record does not say whether it was full before its last write. Behind that write, events that
  -- refilled during an outage would count again, so they are in doubt. With gossip, the node's count decides.
  --
  -- Without gossip, either choice can be wrong. Counting them all adds at most the outage's refill too much.
  -- Doubting them grants that refill once per node. So they all count while the refill is within a tenth of
  -- the burst, which cannot deny a caller that leaves a tenth unused. See TestBucketAfterAnOutage.
  local behindLaterWrite = alg == algs[BUCKET] and q.sameKind and s.writtenAt > now - o.since
  o.overtaken = o.delayed == 1 and behindLaterWrite and (q.floor or o.since > q.mw / 10)
  s.inDoubt = crossed or o.unsure > 0 or o.overtaken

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
  if not restored and s.inDoubt then
    reconcile(alg, q, s, crossed)
  elseif not restored and o.n > 0 then
    alg.charge(q, s, o.x, o.y, now - o.age, q.cap)
  end
  s.dirty = true
  remember(q, field, pack('<I4I4d', o.sy, o.sx, now), math.max(alg.rest(q, s), now) + MEMORY)
end

-- The parts of a record that do not depend on the request's algorithm. A record is its kind, a byte
-- that is 1 if a ban and the first deadline of its holds follow, those two doubles, and a body
-- from the algorithm's pack function.

-- written returns when a record of any algorithm was last written. Its body starts at offset at.
local function written(kind, raw, at)
  local size = #raw - at + 1
  if kind == BUCKET then
    return (unpack('<d', raw, at))
  elseif kind == FIXED and size == 32 or kind == SLIDING and size == 40 then
    return (unpack('<d', raw, #raw - 7))
  elseif kind == LOG and size >= 28 then -- a 12-byte total and at least one entry; see log.pack
    return math.max(-unpack('<d', raw, at + 12), (unpack('<d', raw, #raw - 15)))
  elseif kind == LOG then
    return 0 -- it is empty
  end
  return math.huge -- release 0.1.0 does not date windows
end

-- misaligned reports whether a record has another algorithm, rate or window length than a request.
local function misaligned(kind, q, storedKind, raw, at)
  if storedKind ~= kind then
    return true
  elseif kind == LOG then -- it may not store its period, so assume another one once that costs only one call
    return now - q.changed > 2 * DATING
  elseif kind == BUCKET then
    local short = #raw - at < 24 -- see bucket.pack
    return unpack('<d', raw, short and at + 16 or at + 24) ~= q.tw
  end
  local from, endOrPeriod = unpack('<dd', raw, at)
  return kind == FIXED and endOrPeriod - from ~= q.to - q.from or kind == SLIDING and endOrPeriod ~= q.per
end

-- A record's stamp is the time of its first lease, or of a refund that the nodes' tables lack. A reset
-- renews it. It shares one double with the end of the ban, where earlier releases ignore it:
--
--   stored     ban  stamp
--   0          0    0
--   -stamp     0    stamp
--   ban        ban  0
--   ban + 0.5  ban  ban    there is no room for the stamp's own time
--
-- unpackBan returns the ban and the stamp.
local function unpackBan(stored)
  if stored < 0 then
    return 0, -stored
  end
  local ban, stamped = math.floor(stored), stored % 1 > 0
  return ban, stamped and ban or 0
end

local function packBan(s)
  if s.ban <= now then
    return -s.stamp
  elseif s.stamp > 0 then
    return s.ban + 0.5
  end
  return s.ban
end

-- The end of every script: read the requests, decide, and apply all or none. KEYS lists the
-- requests' keys, then the "aside" hashes that they need. Step 1 notes how each record relates to
-- its request:
--
--   q.exists     there is a record
--   q.sameKind   it has the request's algorithm, if only by conversion; otherwise usage starts at zero
--   q.converted  the client has replaced it, because it predates the limit's last change
--   s.converted  and a denial or peek stores that too
--   q.realigned  it is converted, or is a window with other bounds
--   q.swap       the client has rescaled a bucket with another T; see bucket.open
--   q.readOnly   the request is a peek of a node that may be outdated, and stores none of these
--   s.foreign    the request settles a hold from before a change of algorithm, and leaves the record alone
--   s.dirty      the record must be written
local requests = {}
local needs = ''         -- what the client must add before a retry; see retry.go
local mustCorrect = false -- an algorithm has rejected a request's window or T
local allFit = true

-- 1. Parse each request (see request_encode.go) and read its record. This writes nothing.
for i = 1, #ARGV do
  local a = ARGV[i]
  local kind, verb, flags = a:byte(1, 3)
  local ends, lasts, floor, countedAt, lag, dates
  if kind > DATED then -- see request.appendDates
    local size = unpack('<d', a, #a - 7) + 16
    kind, dates, a = kind - DATED, a:sub(-size, -9), a:sub(1, -size - 1)
  end
  local leases = has(verb, LEASE)
  if leases then
    verb = verb - LEASE
  end
  if has(verb, GOSSIPED) then
    floor, countedAt, lag = unpack('<ddd', a, #a - 23)
    verb, a = verb - GOSSIPED, a:sub(1, -25)
  end
  if verb >= WITH_NEXT then -- the key's override ends, and usage lasts longer after that
    ends, lasts = unpack('<dd', a, #a - 15)
    verb, a = verb - WITH_NEXT, a:sub(1, -17)
  end
  local choice = verb - verb % REALIGN
  verb = verb - choice
  if verb == EXPIRE then -- the only request of its call, which runs as of a past time
    now, a = unpack('<d', a, #a - 7), a:sub(1, -9)
  end
  local alg = algs[kind]
  local q, p = alg.read(a, flags)
  q.key, q.verb, q.reset = KEYS[i], verb, has(flags, RESET)
  if dates and #dates > 8 then -- more than their total
    q.dates = dates
  end
  q.ends, q.lasts, q.leases = ends and now + ends, lasts, leases
  if floor then -- a negative lag says that the limit has near
    q.floor, q.countedAt, q.informedAt, q.near = floor, countedAt, now - math.abs(lag) - SKEW, lag < 0
  end
  if verb == HOLD then
    q.id, q.ttl, p = unpack('<c16d', a, p)
  elseif verb == SETTLE then
    q.id, q.settledFor, p = unpack('<c16d', a, p)
  elseif verb == GIVE then
    q.mark, q.leaseStamp, q.replicated, p = unpack('<ddd', a, p)
  elseif verb == BAN then
    q.ban, p = unpack('<d', a, p)
  end
  if has(flags, OWED) then
    local o = {}
    o.incarnation, o.sy, o.sx, o.age, o.x, o.y, o.charge, o.delayed, p = unpack('<c8I4I4dddBB', a, p)
    o.n, o.unsure, o.canceled, o.nodeUsed, o.since, p = unpack('<ddddd', a, p)
    q.owed, q.cap = o, o.charge == 1 and q.most
  end
  if has(flags, SEEN) then
    q.seenx, q.seeny, p = unpack('<dd', a, p)
  end
  if has(flags, SWAP) then
    local swap = {}
    swap.x, swap.y, swap.tw, swap.tf, swap.base, p = unpack('<ddddd', a, p)
    swap.newX, swap.newY, swap.provisional, p = unpack('<ddd', a, p)
    q.swap = swap
  end
  if has(flags, PAST) then
    q.past = a:sub(p + 1, p + PAST_SIZE * a:byte(p))
    p = p + 1 + #q.past
  end
  if p <= #a then
    q.changed, p = now - unpack('<d', a, p), p + 8
  end
  local hasConversion = p <= #a

  local raw, ban, due, at, sameKind = call('GET', KEYS[i]), 0, 0, 3, false
  local outdated, converted, writtenAt = false, false, nil
  if raw then
    local storedKind, hasHeader = raw:byte(1, 2)
    if hasHeader == 1 then
      ban, due, at = unpack('<dd', raw, 3)
    end
    sameKind, writtenAt = storedKind == kind, written(storedKind, raw, at)
    if verb == EXPIRE and writtenAt > now then -- the record has moved on since that time
      return ''
    end
    -- A write under the old definition can follow the change, if it was in flight. Date the change
    -- at that write, so that the record is still converted. See TestLateWriteIsConverted.
    local late = q.changed and writtenAt - q.changed
    if late and late > 0 and late <= DATING and misaligned(kind, q, storedKind, raw, at) then
      q.changed, late = q.changed + late, 0
    end
    outdated = late and late <= 0
    if due > 0 and (due <= now or q.reset or outdated) and not declared(q) then
      needs = needs .. pack('<dd', i - 1, NEEDS_ASIDE)
    end
    -- The client converts a record from before a change. If another call has written the
    -- record in the meantime, open converts it as of now.
    if outdated then
      local body = raw:sub(at)
      if not hasConversion then
        needs = needs .. pack('<ddddddd', i - 1, NEEDS_CONVERSION, storedKind, writtenAt, q.changed, due, #body) .. body
      elseif a:sub(p, p + 7 + #body) == pack('<d', #body) .. body then
        raw, at, sameKind, converted = a:sub(p + 8 + #body), 1, true, true
      end
    end
  end
  if verb == EXPIRE and not sameKind and needs == '' then
    return ''
  end
  q.exists, q.sameKind, q.converted = raw, sameKind, converted
  local s, correction = alg.open(q, sameKind and raw, at)
  requests[i] = { alg = alg, q = q, s = s, kind = kind, raw = raw, correction = correction, fits = false }
  -- The window has other bounds. The client decides whether a denial or peek may store that.
  if s and s.dirty and verb <= HOLD and not converted and (kind == FIXED or kind == SLIDING) then
    local age = now - written(kind, raw, at)
    local awaitsConversion = outdated and not hasConversion -- which comes with a choice
    if choice == 0 and verb == PEEK and s.samePeriod and not q.owed then
      choice = KEEP -- the node may not know the key's billing day or zone
    elseif choice == 0 and age >= 0 and not awaitsConversion then
      needs = needs .. pack('<ddd', i - 1, NEEDS_CHOICE, age)
    end
    s.dirty, q.realigned = choice ~= KEEP, true
  end
  q.realigned = q.realigned or converted
  q.readOnly = choice == KEEP and verb == PEEK
  if s then
    s.converted = converted and choice ~= KEEP
    s.ban, s.stamp = unpackBan(ban)
    s.due, s.dirty = due, s.dirty or s.converted
    s.foreign = verb == SETTLE and raw and not sameKind
    s.writtenAt = writtenAt
    if floor then
      s.refundedBy = refundedBy(kind, q, s, raw and raw:sub(at))
      q.raises = mayRaise(q, s) and (due > 0 or floor > alg.used(q, s))
      local restoring = q.raises and (q.near or s.refundedBy < q.informedAt) or q.seenx and not sameKind
      if restoring and not declared(q) then
        needs = needs .. pack('<dd', i - 1, NEEDS_ASIDE)
      end
    end
    if kind >= SLIDING and not dates then
      -- Under near, a busy key or a flush is usually below its floor, because the peers' writes are on their
      -- way. Those events are recent, and need no dates.
      local idle = q.raises and math.max(s.refundedBy, writtenAt or 0) < q.informedAt and not (q.near and q.owed)
      local lacking = idle and floor > alg.used(q, s) + (q.owed and q.owed.n or 0)
      if lacking or q.seenx and not sameKind then
        needs = needs .. pack('<dd', i - 1, NEEDS_DATES)
      end
    end
  else
    mustCorrect = true
  end
end

if needs ~= '' then
  return '\255' .. needs
end

local out = {}
local function answer(text)
  out[#out + 1] = string.char(#text) .. text
end

if mustCorrect then -- write nothing; the other requests get empty replies
  for _, entry in ipairs(requests) do
    answer(entry.correction or '')
  end
  return table.concat(out)
end

-- 2. Bring each key up to date, and see whether its request fits. Expired holds, restores and pending
-- writes apply even if the call is denied.
for _, entry in ipairs(requests) do
  local alg, q, s = entry.alg, entry.q, entry.s
  -- Expiring a hold writes the record, which would store it under this request's definition.
  local mustNotStore = s.foreign or q.readOnly and (q.realigned or q.swap)
  local dryRun = q.readOnly and q.converted and not q.owed -- its answer must still allow for expired holds
  if dryRun then
    q.scratch, s.dirty = {}, false
  end
  local holdExpired = s.due > 0 and s.due <= now
  if holdExpired and (dryRun or not mustNotStore) then
    lapse(alg, q, s)
  end
  if s.converted and s.due > 0 and q.past then
    remember(q, 'd', pack('<d', q.changed) .. outlived(q), s.due + GRACE)
  end
  local restored = q.seenx and not q.sameKind
  if restored then
    if q.dates then
      restoreDated(alg, q, s, q.seenx * WORD + q.seeny)
    else
      alg.charge(q, s, q.seenx, q.seeny, now, q.cap)
    end
    s.dirty = s.dirty or not q.readOnly
  end
  if q.owed then
    owe(alg, q, s, restored)
  end
  if restored and q.floor and not q.readOnly then
    noteRestore(q, alg.used(q, s) - (q.owed and unexpired(alg, q) or 0))
  end
  if q.raises then
    raise(alg, q, s)
  end
  entry.fits = alg.fits(q, s) and s.ban <= now
  local consumes = q.verb == TAKE or q.verb == RESERVE or q.verb == HOLD
  if consumes and not entry.fits then
    allFit = false
  end
end

-- 3. Apply each verb, write the record, and reply with the state from before the verb.
for _, entry in ipairs(requests) do
  local alg, q, s, raw, kind = entry.alg, entry.q, entry.s, entry.raw, entry.kind
  local state, status, more = alg.answer(q, s), entry.fits and PASSED or REFUSED, ''
  -- After a change, a node that has missed a refund would restore a record that expired early.
  -- A stamp must last as long, too.
  local rest = alg.rest(q, s)
  local keepUntil = q.changed and rest or 0
  if s.converted and keepUntil <= now + 1 or s.stamp > 0 and not q.changed then
    keepUntil = math.max(keepUntil, now + (call('PTTL', q.key) - SLACK) * 1000)
  end
  if s.stamp > 0 and now - s.writtenAt < LEASED or q.near and s.inDoubt then
    status = status + PROVISIONAL
  end
  if s.due > now and not entry.fits and (q.verb == PEEK or q.verb == HOLD) then
    status = status + OPEN_HOLDS
  end
  if q.verb == GIVE then
    if q.reset and s.due > 0 then
      clearHolds(alg, q)
    end
    if q.leases and (s.stamp == 0 or s.stamp ~= q.leaseStamp) then
      q.x, q.y = 0, 0 -- the record has been reset or lost since, and these would be other events
    end
    local before = alg.used(q, s)
    local x, y = alg.give(q, s, q.x, q.y, q.mark, q.reset)
    -- The nodes' tables keep what they cannot refund too, and a floor would restore it without a stamp.
    local needsStamp = s.stamp == 0 and before - alg.used(q, s) > q.replicated
    if needsStamp or q.reset and s.stamp > 0 then
      s.stamp, keepUntil = now, math.max(keepUntil, rest)
    end
    status, more, s.dirty = PASSED, pack('<I4I4', y, x), s.dirty or raw
  elseif q.verb == SETTLE then
    status = settle(alg, q, s)
  elseif q.verb == BAN then
    if q.ban >= 0 or s.ban <= now then -- a negative length leaves an active ban alone
      s.ban, s.dirty = q.ban ~= 0 and now + math.abs(q.ban) or 0, true
    end
  elseif q.verb ~= PEEK and allFit and (q.x > 0 or q.y > 0) then
    if q.verb == HOLD then
      hold(alg, q, s)
    end
    if q.leases and s.stamp == 0 then
      s.stamp = now
    end
    alg.take(q, s, q.x, q.y)
    s.dirty = true
  end
  if q.ends and alg.rest(q, s) >= q.ends then -- no node may be there to convert the record in time
    keepUntil = math.max(keepUntil, q.ends + q.lasts)
  end
  local banned = s.ban > now
  if s.dirty or raw then
    local ms = math.ceil((math.max(alg.rest(q, s), keepUntil, s.ban, s.due + GRACE) - now) / 1000) + SLACK
    if s.dirty then
      local head = string.char(kind, 0)
      if banned or s.due > 0 or s.stamp > 0 then
        head = string.char(kind, 1) .. pack('<dd', packBan(s), s.due)
      end
      local body = alg.pack(q, s)
      if q.restores then
        saveRestores(alg, q, s, body)
      end
      call('SET', q.key, head .. body, 'PX', ms)
      if s.due > 0 and declared(q) then
        keepHolds(q, ms)
      end
    elseif call('PTTL', q.key) < ms - SLACK then
      entry.ttl = ms -- the TTL was removed, or a log's period grew
    end
  end
  if q.leases then
    more = more .. pack('<d', s.stamp)
  end
  if banned then
    status, more = status + BANNED, more .. pack('<d', s.ban - now)
  end
  answer(string.char(status) .. state .. more)
end

-- 4. Repair the TTLs of records that were not written. This follows all other writes; see checkMemory.
for _, entry in ipairs(requests) do
  if entry.ttl then
    local q = entry.q
    call('PEXPIRE', q.key, entry.ttl)
    if q.scratch and declared(q) then
      keepHolds(q, entry.ttl)
    end
  end
end
return table.concat(out)

