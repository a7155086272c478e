package main

import (
	"context"
	"errors"
	"testing"

	"github.com/stint-go/stint"
)

func TestBudget(t *testing.T) {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(context.Background())
	broken := errors.New("broken")
	used, fails := int64(30), error(nil)
	b := &budget{node.Limiter(stint.PerDay(100).WithName("tokens")), func(context.Context, string, int64) (string, int64, error) { return "yes", used, fails }}
	for _, step := range []struct {
		name            string
		maxTokens, used int64
		fails, want     error
		left            int64
	}{
		{"less than held: the rest is back", 60, 30, nil, nil, 70},
		{"the model fails: all is back", 60, 0, broken, broken, 70},
		{"more than is left", 71, 0, nil, errBudget, 70},
		{"more than held: it is charged", 60, 65, nil, nil, 5},
		{"nothing to speak of is left", 10, 10, nil, errBudget, 5},
	} {
		used, fails = step.used, step.fails
		if _, err := b.ask(t.Context(), "ann", "go", step.maxTokens); !errors.Is(err, step.want) {
			t.Errorf("%s: %v, want %v", step.name, err, step.want)
		}
		if left := b.tokens.Peek("ann").Remaining; left != step.left {
			t.Errorf("%s: %d left, want %d", step.name, left, step.left)
		}
	}
}

func Example() {
	run(context.Background())
	// Output:
	// ann gets "say it again, please" and has 700 tokens left
	// ann gets "say it again, please" and has 400 tokens left
	// ann is denied: token budget exceeded: 400 left, try again in 7m12s
}
