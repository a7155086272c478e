package api

// ProblemsResponse is the response of GET /v1/problems.
type ProblemsResponse struct {
	Node     string    `json:"node"`
	Problems []Problem `json:"problems"`
}

func (r *ProblemsResponse) complete() bool { return r.Problems != nil }

// A Problem is the JSON form of a [stint.Problem].
type Problem struct {
	Kind   string `json:"kind"`
	Peer   string `json:"peer,omitempty"`
	Cause  string `json:"cause"`
	Remedy string `json:"remedy"`
}
