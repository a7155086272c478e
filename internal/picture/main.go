// Command picture draws the events that each algorithm allows, as SVG on
// standard output. From the root of the repository:
//
//	go run ./internal/picture > docs/diagrams/algorithms.svg
//
// Edit the other SVG files in that directory directly, and check them in a light and a dark theme.
package main

import (
	"fmt"
	"os"
)

func main() {
	if _, err := os.Stdout.Write(draw(lanes())); err != nil {
		fmt.Fprintln(os.Stderr, "picture:", err)
		os.Exit(1)
	}
}
