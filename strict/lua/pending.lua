-- Pending writes: usage that a node has allowed without Redis. A request carries one in q.owed:
--
--   incarnation, sx, sy  its sender and sequence number, by which a retry is recognized
--   n and x, y           its events, as a count and in the algorithm's units
--   age, since           µs since they count, and since the first of them
--   unsure               those of them that a call with a lost reply may have counted
--   canceled             further events, which refunds have removed from it
--   nodeUsed             the key's usage on its node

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
    alg.charge(q, s, x, y, now - o.age, q.cap)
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
  s.inDoubt = crossed or o.unsure > 0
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
