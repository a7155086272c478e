package redistest

import "strconv"

// scanTTLScript returns the number of keys, followed by up to ten keys that have no TTL.
const scanTTLScript = `
local cursor, keys, bad = '0', 0, {}
repeat
	local page = redis.call('SCAN', cursor, 'COUNT', 1000)
	cursor = page[1]
	for _, key in ipairs(page[2]) do
		keys = keys + 1
		if redis.call('PTTL', key) == -1 and #bad < 10 then bad[#bad + 1] = key end
	end
until cursor == '0'
table.insert(bad, 1, tostring(keys))
return bad`

// NoKeyWithoutTTL fails the test if the server, which must be up, holds a key that never
// expires. It returns how many keys there are.
func (s *Server) NoKeyWithoutTTL() (keys int) {
	s.t.Helper()
	got := s.Ask("EVAL", scanTTLScript, "0")
	for _, key := range got[1:] {
		s.t.Errorf("the key %.200q has no TTL", key)
	}
	keys, err := strconv.Atoi(got[0])
	if err != nil {
		s.t.Fatal(err)
	}
	return keys
}
