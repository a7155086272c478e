package validate

// MinDuration is the shortest period or ban of a limit, in nanoseconds. A shorter one looks like a number without
// its unit: a day's 86400 seconds are 86.4µs.
const MinDuration = 100_000
