// Command tokens enforces a per-user token budget for a language model. The cost of a response
// is known only afterwards, so it holds (reserves) an estimate and then settles the hold with
// the actual cost. Unused tokens are refunded on every node.
//
//	go run ./tokens
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/stint-go/stint"
)

// errBudget reports that the user has too few tokens for the request.
var errBudget = errors.New("token budget exceeded")

// A model answers a prompt within maxTokens and returns the number of tokens it used.
type model func(ctx context.Context, prompt string, maxTokens int64) (answer string, used int64, err error)

// budget wraps a model with a token limit.
type budget struct {
	tokens *stint.Limiter
	model  model
}

// ask answers the prompt if the user's budget allows it.
func (b *budget) ask(ctx context.Context, user, prompt string, maxTokens int64) (string, error) {
	estimate := int64(len(prompt))/4 + maxTokens
	// If this process crashes before settling, the hold expires after two minutes.
	hold, err := b.tokens.Hold(ctx, user, estimate, 2*time.Minute)
	if err != nil {
		return "", err
	}
	if !hold.OK {
		return "", fmt.Errorf("%w: %d left, try again in %v", errBudget, hold.Remaining, hold.RetryAfter.Round(time.Second))
	}
	answer, used, err := b.model(ctx, prompt, maxTokens)
	if err != nil {
		return "", errors.Join(err, hold.Release(context.WithoutCancel(ctx)))
	}
	return answer, hold.Settle(context.WithoutCancel(ctx), used)
}

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "tokens:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		return err
	}
	defer node.Close(ctx)
	b := &budget{tokens: node.Limiter(stint.PerDay(1000).WithName("tokens")), model: parrot}
	for range 4 {
		answer, err := b.ask(ctx, "ann", "say it again, please", 400)
		if errors.Is(err, errBudget) {
			fmt.Println("ann is denied:", err)
			return nil
		}
		if err != nil {
			return err
		}
		fmt.Printf("ann gets %q and has %d tokens left\n", answer, b.tokens.Peek("ann").Remaining)
	}
	return nil
}

// parrot stands in for a model.
func parrot(_ context.Context, prompt string, maxTokens int64) (string, int64, error) {
	return prompt, min(300, maxTokens), nil
}
