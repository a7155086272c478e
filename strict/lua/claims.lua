-- The claims of the nodes that wait for a key: a string of records with a node, a deadline and a
-- text. ARGV is empty for a read, or else a node, its new text and that text's TTL in µs.
local key, node = KEYS[1], ARGV[1]
local state, at = call('GET', key) or '', 1
local records, lines, last = {}, {}, now

local function keep(name, deadline, text)
  if deadline > now then
    records[#records + 1] = pack('<sds', name, deadline, text)
    lines[#lines + 1] = name .. ' ' .. text
    last = math.max(last, deadline)
  end
end

while at <= #state do
  local name, deadline, text
  name, deadline, text, at = unpack('<sds', state, at)
  if name ~= node then
    keep(name, deadline, text)
  end
end
if node then
  keep(node, now + ARGV[3], ARGV[2])
  if last > now then
    call('SET', key, table.concat(records), 'PX', math.ceil((last - now) / 1000))
  else
    call('DEL', key)
  end
end
return table.concat(lines, '\n')
