package main

import (
	"encoding/json"
	"net/http"
	"regexp"
)

const (
	bytesPerToken   = 4      // roughly, in English
	imageTokens     = 1000   // roughly, however large its file is
	highImageTokens = 16_000 // raise it if your provider bills more for one image
	shortOutput     = 200    // the tokens of a short answer
)

// inlinePhoto matches the start of a photo's URL in JSON, where PHP escapes the slash. An SVG image is text.
var inlinePhoto = regexp.MustCompile(`^"data:image\\?/(png|jpe?g|webp|gif|hei[cf]);base64,`)

// guessInput returns the likely tokens in a request's prompt, and a high estimate of them.
func guessInput(body []byte) (likely, high int64) {
	var request struct {
		Messages []struct {
			Content []struct {
				Image json.RawMessage `json:"image_url"`
			}
		}
	}
	json.Unmarshal(body, &request) // skips content that is a string

	length, most := len(body), len(body) // a token of text has at least one byte
	for _, message := range request.Messages {
		for _, part := range message.Content {
			// As text, an inline photo would cost a stopped stream 100,000 tokens.
			length -= max(len(part.Image)-imageTokens*bytesPerToken, 0)

			// Some providers also read text or a PDF from image_url, so only a photo lowers the high estimate.
			var image struct{ URL json.RawMessage }
			if json.Unmarshal(part.Image, &image) == nil && inlinePhoto.Match(image.URL) {
				most -= max(len(image.URL)-highImageTokens, 0)
			}
		}
	}
	return int64(length) / bytesPerToken, int64(most)
}

// likelyTokens is a low estimate, because a high one would waste the customer's tokens per minute.
func likelyTokens(r *http.Request) int64 {
	c := callOf(r)
	return c.likelyInput + min(c.maxOutput, shortOutput)
}

// highestPrice is a high estimate, so that parallel calls cannot exceed a budget. These can cost more: an image or file
// that the prompt only links to, an image with more tokens than bytes, text that the provider reads despite the label
// of a photo, and xAI's reasoning, which outputField does not limit.
//
// An inline photo, whose URL starts like "data:image/png;base64,", is estimated at highImageTokens or fewer, so
// the free plan allows two in a prompt for the model large. Set highImageTokens to your provider's maximum for a
// photo, and check that your provider rejects such a URL if its data is not an image.
func highestPrice(r *http.Request) int64 {
	c := callOf(r)
	highest := price{input: max(c.price.input, c.price.cacheWrite), output: c.price.output}
	return highest.of(tokenCount{Input: c.highInput, Output: c.maxOutput})
}
