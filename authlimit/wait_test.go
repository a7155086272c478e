package authlimit

import "testing"

// Every address and name gets a queue, so one that stayed would be a leak.
func TestEmptyQueueIsDeleted(t *testing.T) {
	var k keyQueues
	q, _ := k.join("key")
	k.join("key")
	for _, want := range []int{1, 0} {
		if k.leave("key", q); len(k.byKey) != want {
			t.Errorf("got %d queues, want %d", len(k.byKey), want)
		}
	}
}
