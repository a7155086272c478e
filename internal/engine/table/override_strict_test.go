package table

import (
	"testing"

	"github.com/stint-go/stint/bucket"
)

// Each setting must reach an active override when it is the only one that changes.
func TestOverrideFollowsEachSettingAlone(t *testing.T) {
	for name, set := range map[string]func(*Def){
		"Shared": func(d *Def) { d.Shared = true },
		"Strict": func(d *Def) { d.Strict = true },
		"Queue":  func(d *Def) { d.Queue = true },
		"Slots":  func(d *Def) { d.Slots = true },
	} {
		t.Run(name, func(t *testing.T) {
			tab := New(Config{})
			base := Def{Kind: Bucket, Bucket: bucket.New(1, second, 10)}
			want := Def{Kind: Bucket, Bucket: bucket.New(5, second, 50)}
			l, err := tab.Define("api", base)
			if err != nil {
				t.Fatal(err)
			}
			hash := l.Hash("key")
			tab.SetOverride(l, hash, second, want, endsAt(bucket.Never))

			set(&base)
			set(&want)
			if _, err := tab.Define("api", base); err != nil {
				t.Fatal(err)
			}

			if got := *l.DefFor(hash, 2*second); got != want {
				t.Errorf("the key's definition is %+v, want %+v", got, want)
			}
		})
	}
}
