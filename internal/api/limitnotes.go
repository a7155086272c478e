package api

// LimitsHeader is a request and response header in the form of a URL query, with limit names as
// its keys. In a request, the value [SecretKeys] declares that the limit's keys are secret. The
// response gives the rate of each limit that the request named.
const LimitsHeader = "Stint-Limits"

// SecretKeys is a value in a request's [LimitsHeader].
const SecretKeys = "secret"

// NoBan is a value in a request's [LimitsHeader]. The request is a dry run or a waiter's attempt,
// so its denial bans no key.
const NoBan = "no-ban"

// DryRun accompanies [NoBan] if the request is a dry run, whose denial does not count as one.
const DryRun = "dry-run"
