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
