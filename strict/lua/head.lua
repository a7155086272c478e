-- The start of every script. A double is exact only up to 2^53, so amounts are pairs x, y: x +
-- y/base for buckets and x·2^32 + y for counts. Times are whole microseconds, which are exact
-- until the year 2255.
local spread = unpack -- Lua's own, which struct's hides below
local unpack, pack, call = struct.unpack, struct.pack, redis.call
local time = call('TIME')
local now = time[1] * 1000000 + time[2]
