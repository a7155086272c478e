package daemon

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// readQuery parses a query that may have each of the named parameters once. If it returns false,
// it has sent an error response.
func readQuery(w http.ResponseWriter, r *http.Request, names ...string) (url.Values, bool) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		fail(w, http.StatusBadRequest, "malformed query: %v", err)
		return nil, false
	}
	for name, values := range query {
		if !slices.Contains(names, name) || len(values) != 1 {
			fail(w, http.StatusBadRequest, "unknown or repeated parameter %q: use only %s, at most once", name, strings.Join(names, ", "))
			return nil, false
		}
	}
	return query, true
}

// readSize returns the parameter n of a listing. If it returns false, it has sent an error response.
func readSize(w http.ResponseWriter, query url.Values, fallback int) (int, bool) {
	if !query.Has("n") {
		return fallback, true
	}
	n, err := strconv.Atoi(query.Get("n"))
	if err != nil || n < 1 {
		fail(w, http.StatusBadRequest, "n is %q: use a positive integer", query.Get("n"))
		return 0, false
	}
	return n, true
}
