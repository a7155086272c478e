package main

import "encoding/json"

// A tokenCount is the "usage" object of the provider's response.
type tokenCount struct {
	Input  int64 `json:"prompt_tokens"`
	Output int64 `json:"completion_tokens"`

	cache cacheCount
}

// A cacheCount is the part of the input that the provider read from its cache, or wrote to it.
type cacheCount struct {
	Read    uint32 `json:"cached_tokens"`
	Written uint32 `json:"cache_write_tokens"`
}

// UnmarshalJSON counts every token beyond the prompt as output. Gemini and xAI bill reasoning as output,
// but add it only to total_tokens. OpenAI has it in completion_tokens already.
//
// If your provider leaves cached input out of prompt_tokens, as some proxies for Bedrock do, add the cached
// tokens to the input first. Otherwise they get the wrong price.
func (t *tokenCount) UnmarshalJSON(data []byte) error {
	type plain tokenCount // without this method
	if err := json.Unmarshal(data, (*plain)(t)); err != nil {
		return err
	}

	var details struct {
		Cache cacheCount `json:"prompt_tokens_details"`
	}
	json.Unmarshal(data, &details) // skips an invalid count, whose tokens then have the ordinary price
	t.cache = details.Cache

	// The total counts only if it and the prompt's count are plausible numbers. A total beyond 32 bits could
	// overflow the price, and one without the prompt's count would add the prompt to the output.
	var sent struct {
		Input  int32 `json:"prompt_tokens"`
		Output int32 `json:"completion_tokens"`
		Total  int32 `json:"total_tokens"`
	}
	plausible := json.Unmarshal(data, &sent) == nil && sent.Input > 0
	if output := int64(sent.Total) - int64(sent.Input); plausible && output > int64(sent.Output) {
		t.Output = output
	}
	return nil
}
