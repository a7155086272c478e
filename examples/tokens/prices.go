package main

import "cmp"

// A price is in millionths of a dollar per million tokens. The prices of the cache default to input.
type price struct{ input, cacheRead, cacheWrite, output int64 }

var prices = map[string]price{
	"small": {input: 0.15 * dollar, cacheRead: 0.015 * dollar, output: 0.60 * dollar},
	"large": {input: 15 * dollar, cacheRead: 1.50 * dollar, cacheWrite: 18.75 * dollar, output: 75 * dollar},
}

// outputField is the option with which the provider bounds an answer. Set it to "max_tokens" for DeepSeek and
// Ollama, which silently ignore the newer name. OpenAI's reasoning models reject the older one.
const outputField = "max_completion_tokens"

// of rounds up, so that no call is free.
func (p price) of(t tokenCount) int64 {
	read, written := int64(t.cache.Read), int64(t.cache.Written)
	if read+written > t.Input { // they are not part of the input, so they must not lower its price
		read, written = 0, 0
	}
	cached := read*cmp.Or(p.cacheRead, p.input) + written*cmp.Or(p.cacheWrite, p.input)
	return (cached + (t.Input-read-written)*p.input + t.Output*p.output + 999_999) / 1_000_000
}
