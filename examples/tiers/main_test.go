package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/sampletest"
	"github.com/stint-go/stint/rules"
)

// These tests check the numbers in the first comment of rules.yaml.

// start starts three replicas, and returns a function that checks how many of 60 parallel requests pass.
func start(r *nodetest.Rig) (expect func(what string, want int, path, key string)) {
	var replicas []http.Handler
	for _, node := range r.Cluster(3) {
		live, err := rules.Open(node, "rules.yaml", nil)
		if err != nil {
			r.Fatal(err)
		}
		h, err := service(node, live)
		if err != nil {
			r.Fatal(err)
		}
		replicas = append(replicas, h)
	}
	return func(what string, want int, path, key string) {
		got := sampletest.CountStatus(http.StatusOK, replicas, 60, func() *http.Request {
			req := httptest.NewRequest("GET", path, nil)
			req.Header.Set("X-Api-Key", key)
			return req
		})
		if got != want {
			r.Errorf("%s: %d of 60 passed, want %d", what, got, want)
		}
	}
}

func TestTiersPerMinute(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		expect := start(r)
		expect("by address, free", 5, "/", "")
		expect("an unknown key, free", 5, "/", "key-of-somebody")
		expect("a key that pays", 50, "/", "key-of-acme")
		expect("a search costs three", 1, "/search", "key-of-another")
		time.Sleep(50 * time.Second)
		expect("later in the same minute", 0, "/", "")
	})
}

func TestTiersPerDay(t *testing.T) {
	testkit.Long(t)
	nodetest.Run(t, func(r *nodetest.Rig) {
		midnight := time.Now().Add(24 * time.Hour)
		time.Sleep(time.Until(midnight) - 21*time.Minute)
		expect := start(r)
		for range 20 {
			expect("a key that pays", 50, "/", "key-of-acme")
			time.Sleep(61 * time.Second)
		}
		expect("after 1,000 in a day", 0, "/", "key-of-acme")
		time.Sleep(time.Until(midnight) + time.Second)
		expect("the next day", 50, "/", "key-of-acme")
	})
}
