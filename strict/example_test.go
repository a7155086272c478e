package strict_test

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/strict"
)

// A Store can enforce limits without a node.
func ExampleOpen() {
	store, err := strict.Open("redis://localhost/0", nil)
	if err != nil {
		fmt.Println(err) // the URL is invalid
		return
	}
	defer store.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	logins := stint.PerHour(5).WithName("logins")
	switch d, err := store.Take(ctx, "ann", logins, 1); {
	case err != nil:
		fmt.Println("Redis is unavailable:", err)
	case !d.OK:
		fmt.Println("retry in", d.RetryAfter)
	}
}

// console stands in for an adapter to the application's Redis client. It prints each command.
type console struct{}

func (console) EvalSha(_ context.Context, _ string, keys, _ []string) (string, error) {
	fmt.Println("EVALSHA", keys)
	return "", fmt.Errorf("NOSCRIPT No matching script")
}

func (console) Eval(_ context.Context, _ string, keys, _ []string) (string, error) {
	fmt.Println("EVAL", keys)
	return "", fmt.Errorf("LOADING Redis is loading the dataset in memory")
}

func (console) Ping(context.Context) error { return nil }

func ExampleNew() {
	store, err := strict.New(console{}, &strict.Options{Prefix: "app"})
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = store.Take(context.Background(), "ann", stint.PerMinute(10).WithName("logins"), 1)
	fmt.Println(err)
	// Output:
	// EVALSHA [app:{ann}:logins]
	// EVAL [app:{ann}:logins]
	// strict store (loading): LOADING Redis is loading the dataset in memory
}
