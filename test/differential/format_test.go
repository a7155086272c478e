package differential_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-go/stint"
)

// TestScripts runs each .txt file in testdata against a cluster and the reference. A file covers one behavior and is named
// after it. TestSeeds prints a shrunk failure in this format: paste it into a file and add a comment.
//
//	# A take that has not seen a reset does not bring the old usage back.
//	modes shared owner
//	options both-sides
//	limit api 1000/day
//	bound api/alice +0 -1
//
//	A: take api/alice 900
//	partition A
//	A: reset api/alice
//	B: take api/alice 1
//	heal
//
// Nodes A, B and C are running at the start, and D is a spare host. At the end the run heals the network, resumes paused limits
// and keys, and compares every node with the reference. A step that does not apply, such as a take on a stopped node, fails the test.
//
// A file begins with its settings:
//
//	modes MODE...           auto, shared, owner or strict. Required.
//	limit NAME RATE         Defines a limit, in the usual syntax. A key is written NAME/KEY.
//	bound KEY +OVER -UNDER  The largest error that the oracle may allow the key at the end. The default is zero, so a
//	                        script cannot lose its force unnoticed.
//	start TIME              In RFC 3339. The default is 2000-02-09T11:59:10Z.
//	seed N                  Fixes the incarnations and the network. The default is 1.
//	options OPTION...       Some of these:
//
//	both-sides         Nodes act even if they lack earlier updates.
//	simultaneous       Operations do not keep away from window boundaries, expiries and changes of a limit.
//	slow-link          The link between A and C has a delay of 20 ms.
//	default-intervals  Nodes use the default probe interval and join timeout.
//	linger             The run waits for routine repair before it ends.
//	needs-repair       In its first mode, the script must also fail with repair off.
//
// Its steps follow:
//
//	A: take KEY N                     Likewise peek, reserve, wait, charge and return.
//	A: take-all KEY KEY N             Takes N from both keys.
//	A: reset KEY                      Likewise unban and remove-override.
//	A: hold KEY N for 1h
//	A: ban KEY for 1h
//	A: settle KEY #0 N                #0 is the key's first allowed hold.
//	A: release KEY #0
//	A: renew KEY #0 for 1h
//	A: cancel KEY #0                  #0 is the key's first allowed reservation.
//	A: override KEY to RATE [for 1h]  With "(temporary)" at the end, this and remove-override act on the temporary override.
//	set-limit NAME to RATE            On all running nodes.
//	sleep for 6s
//	leave A, crash A                  Stops a node, gracefully or not.
//	join A, restore A                 Starts a node, without or with its state file.
//	shutdown A for 5h                 Stops all nodes, starting with A, and waits.
//	partition A [B]                   Separates one or two hosts from the rest.
//	break-link A B
//	heal
//	corrupt KEY N                     Adds N to a bucket on all nodes but not the reference, to test the oracle.
//
// An operation first waits for the key's updates that are on their way to its node, and a fault waits until peers have detected
// it. "(hurried)" at the end of the line skips that wait. With both-sides, a hurried fault also interrupts updates in flight.

// A scriptFile is a script with what TestScripts expects of it.
type scriptFile struct {
	script
	modes       []stint.Mode
	needsRepair bool                // it fails in its first mode if repair is off
	maxBounds   map[counterID]bound // other counters must end with a bound of zero
}

var defaultStart = time.Date(2000, time.February, 9, 11, 59, 10, 0, time.UTC)

// syntax lists the arguments of each action. Those of operations start with a key, and their lines
// with a host. Arguments in brackets are optional.
var syntax = map[action]string{
	take: "KEY N", takeAll: "KEY KEY2 N", peek: "KEY N", reserve: "KEY N", wait: "KEY N", charge: "KEY N",
	refund: "KEY N", reset: "KEY", cancel: "KEY #INDEX",
	hold: "KEY N for DURATION", settle: "KEY #INDEX N", release: "KEY #INDEX", renew: "KEY #INDEX for DURATION",
	ban: "KEY for DURATION", unban: "KEY", override: "KEY to RATE [for DURATION]", removeOverride: "KEY",
	setLimit: "LIMIT to RATE", sleep: "for DURATION", shutdown: "HOST for DURATION", corrupt: "KEY N",
	join: "HOST", restore: "HOST", leave: "HOST", crash: "HOST",
	partition: "HOST [HOST2]", breakLink: "HOST HOST2", heal: "",
}

func (a action) isOperation() bool { return strings.HasPrefix(syntax[a], "KEY") && a != corrupt }

func (f *scriptFile) options() map[string]*bool {
	return map[string]*bool{
		"both-sides": &f.bothSides, "simultaneous": &f.simultaneous, "slow-link": &f.slowLink,
		"default-intervals": &f.defaults, "linger": &f.lingers, "needs-repair": &f.needsRepair,
	}
}

func (s step) String() string {
	words := []string{string(s.action)}
	if s.action.isOperation() {
		words = []string{hostName(s.host) + ":", string(s.action)}
	}
	values := map[string]any{
		"KEY": s.counter, "KEY2": s.second, "LIMIT": s.counter.limit, "HOST": hostName(s.host), "HOST2": hostName(s.other),
		"N": s.n, "#INDEX": fmt.Sprint("#", s.other), "RATE": s.rate, "DURATION": s.duration, "for": "for", "to": "to",
	}
	args, optional, _ := strings.Cut(strings.TrimSuffix(syntax[s.action], "]"), "[")
	if s.duration != 0 || s.action == partition && s.other != s.host {
		args += optional
	}
	for _, arg := range strings.Fields(args) {
		words = append(words, fmt.Sprint(values[arg]))
	}
	if s.temporary {
		words = append(words, "(temporary)")
	}
	if s.hurried {
		words = append(words, "(hurried)")
	}
	return strings.Join(words, " ")
}

// asFile returns the script of r, with the bounds that it had reached when it ended.
func (r *run) asFile() scriptFile {
	return scriptFile{script: r.script, modes: []stint.Mode{r.mode}, maxBounds: r.bounds}
}

func (f scriptFile) String() string {
	var b strings.Builder
	fmt.Fprintln(&b, "modes", strings.Trim(fmt.Sprint(f.modes), "[]"))
	fmt.Fprintln(&b, "seed", f.seed)
	fmt.Fprintln(&b, "start", f.startsAt.Format(time.RFC3339))
	options := f.options()
	maps.DeleteFunc(options, func(_ string, on *bool) bool { return !*on })
	if len(options) > 0 {
		fmt.Fprintln(&b, "options", strings.Join(slices.Sorted(maps.Keys(options)), " "))
	}
	for _, l := range f.limits {
		fmt.Fprintln(&b, "limit", l.name, l.rate)
	}
	byName := func(a, b counterID) int { return strings.Compare(a.String(), b.String()) }
	for _, id := range slices.SortedFunc(maps.Keys(f.maxBounds), byName) {
		fmt.Fprintln(&b, "bound", id, f.maxBounds[id])
	}
	fmt.Fprintln(&b)
	for _, s := range f.steps {
		fmt.Fprintln(&b, s)
	}
	return b.String()
}

// parseScript reads the format that [scriptFile.String] writes. Errors start with name and the line.
func parseScript(name, text string) (scriptFile, error) {
	f := scriptFile{script: script{seed: 1, startsAt: defaultStart}, maxBounds: make(map[counterID]bound)}
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		if err := f.parseLine(words); err != nil {
			return f, fmt.Errorf("%s:%d: %w", name, i+1, err)
		}
	}
	if len(f.modes) == 0 || len(f.steps) == 0 {
		return f, fmt.Errorf(`%s: a script needs a line such as "modes shared", and at least one step`, name)
	}
	return f, nil
}

func (f *scriptFile) parseLine(words []string) (err error) {
	args := words[1:]
	switch words[0] {
	case "modes":
		for _, name := range args {
			i := slices.IndexFunc(modes, func(m modeSamples) bool { return m.mode.String() == name })
			if i < 0 {
				return fmt.Errorf("unknown mode %q: use auto, shared, owner or strict", name)
			}
			f.modes = append(f.modes, modes[i].mode)
		}
	case "seed":
		f.seed, err = strconv.Atoi(strings.Join(args, " "))
	case "start":
		f.startsAt, err = time.Parse(time.RFC3339, strings.Join(args, " "))
	case "options":
		options := f.options()
		for _, name := range args {
			if options[name] == nil {
				return fmt.Errorf("unknown option %q: use one of %v", name, slices.Sorted(maps.Keys(options)))
			}
			*options[name] = true
		}
	case "limit":
		if len(args) < 2 || f.checkLimit(args[0]) == nil {
			return errors.New(`want "limit NAME RATE", once for each name`)
		}
		l := namedRate{args[0], strings.Join(args[1:], " ")}
		f.limits = append(f.limits, l)
		return checkRate(l.rate)
	case "bound":
		var key string
		var b bound
		if _, err := fmt.Sscanf(strings.Join(args, " "), "%s +%d -%d", &key, &b.over, &b.under); err != nil {
			return errors.New(`want "bound KEY +OVER -UNDER"`)
		}
		id, err := f.parseKey(key)
		f.maxBounds[id] = b
		return err
	default:
		s, err := f.parseStep(words)
		f.steps = append(f.steps, s)
		return err
	}
	return err
}

func (f *scriptFile) parseStep(words []string) (s step, err error) {
	host, hasHost := strings.CutSuffix(words[0], ":")
	if hasHost && len(words) > 1 {
		words = words[1:]
		if s.host, err = parseHost(host); err != nil {
			return s, err
		}
	}
	s.action, words = action(words[0]), words[1:]
	pattern, known := syntax[s.action]
	if !known {
		return s, fmt.Errorf("unknown action %q: use one of %v", s.action, slices.Sorted(maps.Keys(syntax)))
	}
	usage := strings.TrimSpace(string(s.action) + " " + pattern)
	if s.action.isOperation() {
		usage = "HOST: " + usage
	}
	if hasHost != s.action.isOperation() {
		return s, fmt.Errorf("want %q", usage)
	}
	s.temporary, s.hurried = slices.Contains(words, "(temporary)"), slices.Contains(words, "(hurried)")
	words = slices.DeleteFunc(words, func(w string) bool { return w == "(temporary)" || w == "(hurried)" })
	for _, arg := range strings.Fields(pattern) {
		if len(words) == 0 && strings.HasPrefix(arg, "[") {
			break
		}
		if len(words) == 0 {
			return s, fmt.Errorf("too few arguments: want %q", usage)
		}
		count := 1
		for arg == "RATE" && count < len(words) && words[count] != "for" {
			count++
		}
		if err := f.parseArgument(&s, strings.Trim(arg, "[]"), strings.Join(words[:count], " ")); err != nil {
			return s, fmt.Errorf("%w: want %q", err, usage)
		}
		words = words[count:]
	}
	if len(words) > 0 {
		return s, fmt.Errorf("unexpected %q: want %q", words[0], usage)
	}
	return s, nil
}

func (f *scriptFile) parseArgument(s *step, arg, text string) (err error) {
	switch arg {
	case "KEY":
		s.counter, err = f.parseKey(text)
	case "KEY2":
		s.second, err = f.parseKey(text)
	case "LIMIT":
		s.counter.limit, err = text, f.checkLimit(text)
	case "HOST":
		s.host, err = parseHost(text)
		if s.action == partition {
			s.other = s.host
		}
	case "HOST2":
		s.other, err = parseHost(text)
	case "N":
		if s.n, err = strconv.ParseInt(text, 10, 64); err != nil {
			return fmt.Errorf("%q is not a number", text)
		}
	case "#INDEX":
		if _, err := fmt.Sscanf(text, "#%d", &s.other); err != nil || s.other < 0 {
			return fmt.Errorf("%q is not an index such as #0", text)
		}
	case "RATE":
		s.rate, err = text, checkRate(text)
	case "DURATION":
		s.duration, err = time.ParseDuration(text)
	default:
		if text != arg {
			return fmt.Errorf("unexpected %q", text)
		}
	}
	return err
}

func (f *scriptFile) parseKey(text string) (counterID, error) {
	limit, key, _ := strings.Cut(text, "/")
	if key == "" {
		return counterID{}, fmt.Errorf("%q is not a key such as api/alice", text)
	}
	return counterID{limit, key}, f.checkLimit(limit)
}

func (f *scriptFile) checkLimit(name string) error {
	if !slices.ContainsFunc(f.limits, func(l namedRate) bool { return l.name == name }) {
		return fmt.Errorf("no earlier line defines the limit %q", name)
	}
	return nil
}

func checkRate(text string) error { return new(stint.Limit).UnmarshalText([]byte(text)) }

func parseHost(text string) (int, error) {
	for i := range hostCount {
		if text == hostName(i) {
			return i, nil
		}
	}
	return 0, fmt.Errorf("%q is not a host from A to %s", text, hostName(hostCount-1))
}
