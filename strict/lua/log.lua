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
