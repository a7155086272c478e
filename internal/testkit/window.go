package testkit

import "time"

// AwaitWindow sleeps into the next window of length per, unless the current one lasts for need.
// Windows are aligned to the Unix epoch, so a test that counts in real time would otherwise
// sometimes lose its counts halfway. It returns at once if per is zero.
func AwaitWindow(per, need time.Duration) {
	if per == 0 {
		return
	}
	if left := per - time.Duration(time.Now().UnixNano())%per; left <= need {
		time.Sleep(left + 30*time.Millisecond)
	}
}

// StableZone returns the name of a time zone, other than UTC, whose current day lasts for at least
// two more hours. A calendar limit in that zone does not renew during a test.
func StableZone() string {
	if time.Now().UTC().Hour() < 18 {
		return "Europe/Paris" // midnight is at 22:00 or 23:00 UTC
	}
	return "Asia/Tokyo" // midnight is at 15:00 UTC
}
