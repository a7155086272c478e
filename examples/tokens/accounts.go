package main

import (
	"log/slog"
	"sync"
	"time"
)

// Money is counted in millionths of a dollar.
const dollar = 1_000_000

// A plan is what a customer pays for.
type plan struct {
	requests, tokens int64 // per minute
	streams          int64 // calls in progress
	budget           int64 // per month
}

var (
	free = plan{requests: 20, tokens: 20_000, streams: 2, budget: 1 * dollar}
	pro  = plan{requests: 600, tokens: 400_000, streams: 20, budget: 50 * dollar}
)

// A customer is a row in the service's database.
type customer struct {
	id         string // the key for Stint; unlike the API key, it is safe to list and save
	plan       plan
	billingDay int
}

// accounts is the service's database.
type accounts interface {
	find(apiKey string) (customer, bool)
	// warnOnce tells a customer that its budget is nearly spent, unless it was told in this period.
	warnOnce(id string, periodEnd time.Time)
}

// demoAccounts stands in for a database. It remembers warnings in memory, so each replica warns once.
// A real service inserts a row with a unique index, and sends a mail if the row is new.
type demoAccounts struct{ warned sync.Map }

func (*demoAccounts) find(apiKey string) (customer, bool) {
	c, ok := map[string]customer{
		"free-key": {id: "hobby", plan: free, billingDay: 1},
		"pro-key":  {id: "acme", plan: pro, billingDay: 17},
	}[apiKey]
	return c, ok
}

func (db *demoAccounts) warnOnce(id string, periodEnd time.Time) {
	if last, _ := db.warned.Swap(id, periodEnd.Unix()); last != periodEnd.Unix() {
		slog.Warn("80% of the budget is spent", "customer", id, "renews", periodEnd)
	}
}
