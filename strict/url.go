package strict

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"
)

// Connection defaults.
const (
	dialTimeout = time.Second
	hungAfter   = 2 * time.Second // drop a connection that is unresponsive for this long
	checkEvery  = time.Second     // keepalive interval
)

const useURL = "use redis://[user:password@]host[:port][,host:port…][/db][?cluster=true or ?sentinel=NAME]"

// parseURL converts a URL to client options. Errors quote only the invalid part, never the whole
// URL or the password.
func parseURL(text string) (o rueidis.ClientOption, err error) {
	scheme, rest, ok := strings.Cut(text, "://")
	if !ok {
		return o, errors.New("URL has no scheme: " + useURL)
	}
	switch scheme {
	case "redis":
	case "rediss":
		o.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	default:
		return o, fmt.Errorf("URL: unsupported scheme %.20q: use redis, or rediss for TLS", scheme)
	}
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	authority, rest := rest[:end], rest[end:]
	defer func() {
		// An unescaped delimiter in a password ends the authority early, so the
		// part that an error quotes may belong to the password.
		if err != nil && strings.Contains(rest, "@") {
			err = errors.New("URL is invalid: percent-encode / ? # and @ in users and passwords (%2F %3F %23 %40)")
		}
	}()
	if at := strings.LastIndexByte(authority, '@'); at >= 0 {
		if o.Username, o.Password, err = credentials(authority[:at]); err != nil {
			return o, err
		}
		authority = authority[at+1:]
	}
	path, query, _ := strings.Cut(rest, "?")
	if strings.Contains(path+query, "#") {
		return o, errors.New("URL: unexpected #: write %23 in a user or password")
	}
	port := "6379"
	if err = parseQuery(&o, query); err != nil {
		return o, err
	}
	if o.Sentinel.MasterSet != "" {
		port = "26379"
	}
	if o.InitAddress, err = hosts(authority, port); err != nil {
		return o, err
	}
	if o.SelectDB, err = database(path); err != nil {
		return o, err
	}
	if err = check(o); err != nil {
		return o, err
	}
	return withDefaults(o), nil
}

func credentials(info string) (user, password string, err error) {
	user, password, _ = strings.Cut(info, ":")
	if user, err = url.PathUnescape(user); err != nil {
		return "", "", errors.New("URL: the user has an invalid % escape: write %25 for a percent sign")
	}
	if password, err = url.PathUnescape(password); err != nil {
		return "", "", errors.New("URL: the password has an invalid % escape: write %25 for a percent sign")
	}
	return user, password, nil
}

func hosts(list, port string) (addresses []string, err error) {
	for host := range strings.SplitSeq(list, ",") {
		if strings.Contains(host, ":") && !strings.HasSuffix(host, "]") {
			name, number, err := net.SplitHostPort(host)
			if n, bad := strconv.Atoi(number); err != nil || bad != nil || n < 1 || n > 65535 {
				return nil, fmt.Errorf("URL: invalid host %.80q: use host:port with a port from 1 to 65535", host)
			}
			host = net.JoinHostPort(name, number)
		} else {
			host = net.JoinHostPort(strings.Trim(host, "[]"), port)
		}
		if strings.HasPrefix(host, ":") {
			return nil, errors.New("URL has an empty host: " + useURL)
		}
		addresses = append(addresses, host)
	}
	return addresses, nil
}

func database(path string) (int, error) {
	text := strings.Trim(path, "/")
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("URL: invalid database %.20q: use a number, such as /0", text)
	}
	return n, nil
}

// parameters lists the valid query parameters.
var parameters = []string{"cluster", "sentinel", "sentinel_user", "sentinel_password"}

func parseQuery(o *rueidis.ClientOption, query string) error {
	values, err := url.ParseQuery(query)
	if err != nil {
		return errors.New("URL: invalid query: use name=value pairs separated by &")
	}
	for name := range values {
		if !slices.Contains(parameters, name) {
			return fmt.Errorf("URL: unknown parameter %.40q: use one of %s", name, strings.Join(parameters, ", "))
		}
	}
	o.ForceSingleClient = true
	if values.Has("cluster") {
		on, err := strconv.ParseBool(values.Get("cluster"))
		if err != nil {
			return fmt.Errorf("URL: cluster is %.20q: use true or false", values.Get("cluster"))
		}
		o.ForceSingleClient = !on
	}
	o.Sentinel.MasterSet = values.Get("sentinel")
	o.Sentinel.Username, o.Sentinel.Password = values.Get("sentinel_user"), values.Get("sentinel_password")
	return nil
}

// check rejects conflicting options.
func check(o rueidis.ClientOption) error {
	cluster := !o.ForceSingleClient
	switch {
	case cluster && o.Sentinel.MasterSet != "":
		return errors.New("URL: cluster and sentinel are both set: remove sentinel, since Redis Cluster has its own failover")
	case cluster && o.SelectDB != 0:
		return fmt.Errorf("URL: database %d is not available in Redis Cluster: remove the database number", o.SelectDB)
	case o.Sentinel.MasterSet == "" && (o.Sentinel.Username != "" || o.Sentinel.Password != ""):
		return errors.New("URL: sentinel_user and sentinel_password require sentinel: add sentinel=NAME with the primary's name")
	case !cluster && o.Sentinel.MasterSet == "" && len(o.InitAddress) > 1:
		return errors.New("URL has several hosts: add cluster=true, or sentinel=NAME if they are sentinels")
	}
	return nil
}

// withDefaults sets the fixed client options. Retries are off because they could apply a take
// twice.
func withDefaults(o rueidis.ClientOption) rueidis.ClientOption {
	o.DisableRetry, o.DisableCache = true, true
	o.Dialer.Timeout, o.Dialer.KeepAlive, o.ConnWriteTimeout = dialTimeout, checkEvery, hungAfter
	o.ReadBufferEachConn, o.WriteBufferEachConn = 1<<16, 1<<16
	o.PipelineMultiplex = -1 // one pipelined connection per server
	o.ClusterOption.MaxMovedRedirections = 5
	o.Sentinel.Dialer, o.Sentinel.TLSConfig = o.Dialer, o.TLSConfig
	o.Sentinel.TopologyRefreshInterval = 5 * time.Second
	if o.Sentinel.MasterSet != "" {
		o.ForceSingleClient = false
	}
	return o
}
