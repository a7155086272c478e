package statuspage_test

import (
	"context"
	"log"
	"net/http"
	"os"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/statuspage"
)

func ExampleHandler() {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close(context.Background())

	page, err := statuspage.Handler(node, statuspage.Options{}) // read-only
	if err != nil {
		log.Fatal(err)
	}
	http.Handle("/debug/stint/", page)
	log.Print(http.ListenAndServe("127.0.0.1:6060", nil))
}

func ExampleHandlerWithPassword() {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close(context.Background())

	page, err := statuspage.HandlerWithPassword(node, os.Getenv("ADMIN_PASSWORD"), statuspage.Options{})
	if err != nil {
		log.Fatal(err)
	}
	http.Handle("/debug/stint/", page)
	log.Print(http.ListenAndServe("127.0.0.1:6060", nil))
}
