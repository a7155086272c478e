package authlimit

// Under about one random key in 400, two of a test's twenty guesses share their 16 bits, and the second is a repeat.
// With a fixed key, the tests can count guesses exactly.
func init() { processKey = []byte("of the tests") }
