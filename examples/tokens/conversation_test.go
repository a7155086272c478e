package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// A chatVendor caches prompts, reads photos, signs its answers and limits each model. It keeps its own bill.
type chatVendor struct {
	bound  string            // the only option that it reads as the bound on an answer
	photo  int64             // the tokens of a photo, if not vendorPhotoTokens
	denies map[string]string // the Retry-After for each model whose quota is used up

	mu     sync.Mutex
	cached int64 // the tokens of the last prompt, which the next one repeats
	bill   int64
}

const (
	vendorSignature   = "c2ln"
	vendorPhotoTokens = 800
	vendorLongAnswer  = 3000
)

// vendorCents has the cents for a thousand million tokens that are read from the cache, written to it, and generated.
var vendorCents = map[string][3]int64{"small": {1500, 15_000, 60_000}, "large": {150_000, 1_875_000, 7_500_000}}

type chatMessage struct {
	Role    string `json:"role"`
	Content any    `json:"content"`
	Extra   any    `json:"extra_content,omitempty"`
}

func (v *chatVendor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var options map[string]any
	var request struct {
		Model    string
		Stream   bool
		Messages []chatMessage
	}
	body, _ := io.ReadAll(r.Body)
	if json.Unmarshal(body, &options) != nil || json.Unmarshal(body, &request) != nil {
		writeError(w, http.StatusBadRequest, "invalid_request_error", "not JSON")
		return
	}
	if wait, denied := v.denies[request.Model]; denied {
		w.Header().Set("Retry-After", wait)
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}

	prompt := int64(1)
	for _, m := range request.Messages {
		if m.Role == "assistant" && m.Extra != vendorSignature {
			writeError(w, http.StatusBadRequest, "invalid_request_error", "an answer has lost its signature")
			return
		}
		if text, isText := m.Content.(string); isText {
			prompt += int64(len(text)) / 4
		} else {
			prompt += cmp.Or(v.photo, vendorPhotoTokens)
		}
	}
	bound, _ := options[cmp.Or(v.bound, "max_completion_tokens")].(float64)
	usage := v.charge(request.Model, prompt, cmp.Or(int64(bound), vendorLongAnswer))

	answer := chatMessage{"assistant", "la", vendorSignature}
	if !request.Stream {
		writeJSON(w, http.StatusOK, map[string]any{"choices": []any{map[string]any{"message": answer}}, "usage": usage})
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	writeEvent(w, map[string]any{"choices": []any{map[string]any{"delta": answer}}})
	writeEvent(w, map[string]any{"choices": []any{}, "usage": usage})
}

// charge adds a call to the bill, and returns its usage.
func (v *chatVendor) charge(model string, prompt, output int64) map[string]any {
	v.mu.Lock()
	defer v.mu.Unlock()
	read, cents := min(v.cached, prompt), vendorCents[model]
	v.cached = prompt
	v.bill += (read*cents[0] + (prompt-read)*cents[1] + output*cents[2] + 99_999) / 100_000
	return map[string]any{
		"prompt_tokens": prompt, "completion_tokens": output,
		"prompt_tokens_details": map[string]any{"cached_tokens": read, "cache_write_tokens": prompt - read},
	}
}

func (v *chatVendor) billed() int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.bill
}

func chatBody(model string, stream bool, messages ...chatMessage) string {
	body, _ := json.Marshal(map[string]any{"model": model, "stream": stream, "max_tokens": 10, "messages": messages})
	return string(body)
}

func TestCachedConversationCostsItsBill(t *testing.T) {
	for model := range vendorCents {
		vendor := new(chatVendor)
		withService(t, vendor.ServeHTTP, func(s *service) {
			s.customer.plan = pro
			messages := []chatMessage{{Role: "user", Content: strings.Repeat("word", 20_000)}}
			for turn := range 10 {
				s.expect(chatBody(model, turn%2 == 0, messages...), 200, "la")
				s.checkSpent(vendor.billed())
				messages = append(messages, chatMessage{Role: "user", Content: "And what else does it say?"})
			}
		})
	}
}

func TestPhotoOnASmallBudgetCostsItsBill(t *testing.T) {
	photo := map[string]any{"type": "image_url", "image_url": map[string]any{"url": "data:image/jpeg;base64," + strings.Repeat("A", 200_000)}}
	body := chatBody("large", false, chatMessage{Role: "user", Content: []any{photo}})
	vendor := new(chatVendor)
	withService(t, vendor.ServeHTTP, func(s *service) {
		s.expect(body, 200, "la")
		s.expect(strings.ReplaceAll(body, "/", `\/`), 200, "la") // as PHP sends it
		s.checkSpent(vendor.billed())
	})
}

func TestExpensivePhotosStayWithinTheBudget(t *testing.T) {
	photo := map[string]any{"type": "image_url", "image_url": map[string]any{"url": "data:image/jpeg;base64," + strings.Repeat("A", 60_000)}}
	for _, photos := range []int{1, 3, 6, 13} {
		vendor := &chatVendor{photo: 16_000}
		withService(t, vendor.ServeHTTP, func(s *service) {
			messages := slices.Repeat([]chatMessage{{Role: "user", Content: []any{photo}}}, photos)
			var calls sync.WaitGroup
			for range 6 {
				calls.Go(func() {
					s.send(request(s.Context(), "POST", "chat/completions", chatBody("large", false, messages...)))
				})
			}
			calls.Wait()
			if got := vendor.billed(); got > free.budget || (got == 0) != (photos > 3) {
				s.Errorf("calls with %d photos have cost %d of a budget of %d", photos, got, free.budget)
			}
		})
	}
}

func TestSignedAnswerCanBeSentBack(t *testing.T) {
	vendor := new(chatVendor)
	withService(t, vendor.ServeHTTP, func(s *service) {
		question := chatMessage{Role: "user", Content: "Hello"}
		var first struct {
			Choices []struct{ Message chatMessage }
		}
		w := s.send(request(s.Context(), "POST", "chat/completions", chatBody("large", false, question)))
		s.must(nil, json.Unmarshal(w.Body.Bytes(), &first))
		s.expect(chatBody("large", false, question, first.Choices[0].Message, question), 200, "la")
		s.checkSpent(vendor.billed())
	})
}

func TestOneModelsQuotaSparesTheOthers(t *testing.T) {
	vendor := &chatVendor{denies: map[string]string{"large": "49314"}}
	withService(t, vendor.ServeHTTP, func(s *service) {
		s.customer.plan = pro
		if h := s.expect(whole, 503, "busy"); h.Get("X-Should-Retry") != "false" {
			s.Errorf("got %v, so the SDK would sleep for 14 hours", h)
		}
		for range 150 { // which outlasts the default MaxWait
			s.expect(chatBody("small", false), 200, "la")
			if h := s.expect(whole, 503, "busy"); h.Get("X-Should-Retry") != "false" {
				s.Fatalf("got %v, so the SDK would sleep and try again in vain", h)
			}
			time.Sleep(time.Second)
		}
		s.checkSpent(vendor.billed())
	})
}

func TestUsedUpCreditIsLogged(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	withService(t, func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, http.StatusTooManyRequests, "insufficient_quota", "You exceeded your current quota.")
	}, func(s *service) {
		s.expect(whole, 503, "busy")
		s.checkSpent(0)
	})
	if !strings.Contains(log.String(), "credit or quota is used up") {
		t.Errorf("the log has only %q", &log)
	}
}

// The test changes outputField as docs/costs.md says, for a provider that knows only max_tokens.
func TestOutputFieldBoundsTheBill(t *testing.T) {
	testkit.Long(t)
	dir := t.TempDir()
	source, err := os.ReadFile("prices.go")
	if err != nil {
		t.Error(err)
	}
	changed, overlay, binary := filepath.Join(dir, "prices.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "gateway")
	os.WriteFile(changed, bytes.Replace(source, []byte(`outputField = "max_completion_tokens"`), []byte(`outputField = "max_tokens"`), 1), 0o600)
	os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace":{"prices.go":%q}}`, changed), 0o600)
	if out, err := exec.Command("go", "build", "-overlay", overlay, "-o", binary).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	vendor := &chatVendor{bound: "max_tokens"}
	upstream := httptest.NewServer(vendor)
	defer upstream.Close()
	addr := fmt.Sprint("127.0.0.1:", testkit.FreePort(t))
	cmd := exec.Command(binary)
	cmd.Env = []string{"ADDR=" + addr, "PROVIDER_URL=" + upstream.URL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cmd.Process.Kill()

	testkit.Eventually(t, time.Minute, "the gateway answers", func() bool {
		req, _ := http.NewRequest("POST", "http://"+addr+"/v1/chat/completions", strings.NewReader(`{"model":"large","max_completion_tokens":10}`))
		req.Header.Set("Authorization", "Bearer free-key")
		resp, err := http.DefaultClient.Do(req)
		return err == nil && resp.Body.Close() == nil
	})
	if got, want := vendor.billed(), int64(19+10*75); got != want {
		t.Errorf("the provider has billed %d, want %d for ten tokens", got, want)
	}
}
