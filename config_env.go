package stint

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"time"

	"github.com/stint-go/stint/internal/config/setting"
	"github.com/stint-go/stint/internal/validate"
)

// This file reads a [Config] from the environment.

// maxLimitsWithRules is the MaxLimits of a daemon with a rules file, whose peers learn all its limits.
const maxLimitsWithRules = 20_000

// unappliedFlags configure a daemon's node in ways that a [Config] from the environment cannot.
var unappliedFlags = []struct{ flag, fix string }{
	{"redis", "pass the URL to strict.Open and set Config.Strict"},
	{"redis-file", "pass the file's URL to strict.Open and set Config.Strict"},
	{"limit", "define the limits with Node.SetLimit"},
	{"config", "pass the file to rules.Open"},

	// These are not flags, but the names that a reader of Config would guess.
	{"state-file", "rename it to STINT_STATE"},
	{"bind", "rename it to STINT_GOSSIP"},
}

// ConfigFromEnv returns the configuration that stint serve would give its node in this
// environment, so that daemons and programs with the same variables join one cluster. With no
// variables it returns the zero Config, which opens a standalone node.
//
//	STINT_NAME              Name
//	STINT_GOSSIP            Bind
//	STINT_ADVERTISE         Advertise
//	STINT_JOIN              Join, separated by commas or line breaks
//	STINT_LABEL             Label
//	STINT_KEY_FILE          ClusterKeys and HashSeed, from a file written by stint keygen
//	STINT_STATE             StateFile
//	STINT_SYNC_INTERVAL     SyncInterval, as for ParseDuration
//	STINT_PROBE_INTERVAL    ProbeInterval
//	STINT_STRICT_TIMEOUT    StrictTimeout
//	STINT_MAX_KEYS          MaxKeys, such as 500000 or 2M
//	STINT_MAX_OVERRIDES     MaxOverrides
//	STINT_MAX_LIMITS        MaxLimits
//	STINT_MAX_LOG_BYTES     MaxLogBytes, such as 64MiB
//	STINT_JOIN_TIMEOUT      JoinTimeout
//	STINT_PARTITION_MEMORY  PartitionMemory
//
// Unlike the daemon, [Open] requires seeds if STINT_GOSSIP is beyond loopback.
//
// A blank variable counts as unset, except that a blank STINT_KEY_FILE is an error. The key file is
// reloaded when it changes; see [Config.ReadKeyFile].
//
// The program must apply STINT_REDIS, STINT_REDIS_FILE, STINT_LIMIT and STINT_CONFIG itself, with
// package strict, [Node.SetLimit] and package rules. ConfigFromEnv logs a warning to [slog.Default]
// for each that is set; to avoid it, read the variable and unset it first. STINT_CONFIG only raises
// an unset MaxLimits, as in the daemon. The wrong names STINT_STATE_FILE and STINT_BIND get that warning too.
// Other variables are ignored, including those of the daemon's log and HTTP API and those that Kubernetes
// sets for a Service named stint. Set [Config.Logger] to log more than failures.
//
// The error names every invalid variable, and never contains a key or seed.
func ConfigFromEnv() (Config, error) {
	var errs validate.Errors
	// Package setting knows each variable by the daemon's flag: "max-keys" stands for STINT_MAX_KEYS.
	text := func(flag string) string {
		value, _ := setting.Lookup(flag)
		return value
	}

	cfg := Config{
		Name:            text("name"),
		Bind:            text("gossip"),
		Advertise:       text("advertise"),
		Join:            setting.List(text("join")),
		Label:           text("label"),
		StateFile:       text("state"),
		SyncInterval:    envDuration(&errs, "sync-interval"),
		ProbeInterval:   envDuration(&errs, "probe-interval"),
		StrictTimeout:   envDuration(&errs, "strict-timeout"),
		MaxKeys:         envCount(&errs, "max-keys"),
		MaxOverrides:    envCount(&errs, "max-overrides"),
		MaxLimits:       envCount(&errs, "max-limits"),
		MaxLogBytes:     envCount(&errs, "max-log-bytes"),
		JoinTimeout:     envDuration(&errs, "join-timeout"),
		PartitionMemory: envDuration(&errs, "partition-memory"),
	}
	cfg.envLacksSeeds = cfg.Bind != "" && len(cfg.Join) == 0
	envKeyFile(&errs, &cfg)
	if text("config") != "" && cfg.MaxLimits == 0 {
		cfg.MaxLimits = maxLimitsWithRules
	}

	// Validate as Open would, but let the errors name the variables instead of the fields.
	_, invalid := cfg.withDefaults()
	errs = append(errs, validate.Rename(invalid, setting.FieldNames(setting.Variable)))
	if err := errors.Join(errs...); err != nil {
		return Config{}, err
	}

	for _, u := range unappliedFlags {
		if text(u.flag) != "" {
			slog.Warn("stint.ConfigFromEnv does not apply this variable", "variable", setting.Variable(u.flag), "fix", u.fix)
		}
	}
	return cfg, nil
}

// errNoSeeds is the error for a node that listens at bind, beyond loopback, and has no seeds.
func errNoSeeds(bind string) error {
	host, port, _ := net.SplitHostPort(bind)
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return fmt.Errorf("config: STINT_JOIN is required to gossip beyond loopback, or each replica would allow the whole limit: "+
		"give every replica, also the first, the addresses of all, as in STINT_JOIN=dns+api-peers:%[1]s or STINT_JOIN=10.0.0.1:%[1]s,10.0.0.2:%[1]s; "+
		"only if the service never has a second replica, write STINT_JOIN=%[2]s", port, net.JoinHostPort(host, port))
}

func envDuration(errs *validate.Errors, flag string) time.Duration {
	text, set := setting.Lookup(flag)
	if !set {
		return 0
	}
	d, err := ParseDuration(text)
	if err != nil { // err quotes the value, which may be a misplaced secret
		errs.Add("%s is not a valid duration: use a number and a unit, such as 100ms or 2s", setting.Variable(flag))
	}
	return d
}

func envCount(errs *validate.Errors, flag string) int {
	text, set := setting.Lookup(flag)
	if !set {
		return 0
	}
	text, spellingErr := setting.RespellCount(text)
	n, err := strconv.ParseInt(text, 0, strconv.IntSize)
	if spellingErr != nil || err != nil {
		errs.Add("%s is not a valid count: use a whole number, such as 500000, 2M or 64MiB", setting.Variable(flag))
		return 0
	}
	return int(n)
}

func envKeyFile(errs *validate.Errors, cfg *Config) {
	const flag = "key-file"
	name, set := setting.Lookup(flag)
	if !set {
		return
	}
	if err := setting.CheckFile(flag, name); err != nil {
		errs.Add("%w", err)
	} else if err := cfg.ReadKeyFile(name); err != nil {
		errs.Add("%s: %w", setting.Variable(flag), err)
	}
}
