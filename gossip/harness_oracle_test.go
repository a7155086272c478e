package gossip

// version names one version of a record.
type version struct {
	key             RecordKey
	version, writer uint64
}

func versionOf(r *Record) version { return version{r.Key(), r.Version, r.Writer} }

// put writes a hold or ban, and reports whether the ledger accepted it. The oracle remembers the version, to
// check what other nodes receive.
func (n *node) put(r Record) bool {
	n.w.t.Helper()
	old, known := n.Record(r.Key())
	ok := n.Put(n.time(), r)
	if ok {
		got, there := n.Record(r.Key())
		if !there || got.Writer != n.id || known && !got.NewerThan(&old) {
			n.w.t.Fatalf("%s put %+v and has %+v, %v; want a newer version written by this node", n.name, r, got, there)
		}
		n.newestRecords[r.Key()] = got
		got.Until, got.life = got.Until-n.clock, got.life-n.clock
		if got.Per == 0 {
			got.Start -= n.clock
		}
		n.w.puts[versionOf(&got)] = got
	}
	n.trackLogged(nil)
	n.collect()
	return ok
}

// auditRecordUpdate checks a received record. It must be newer than this node's version, and equal to what
// its writer put, except that its times may be later.
func (n *node) auditRecordUpdate(update RecordNews) {
	n.w.t.Helper()
	fail := func(why string) {
		n.w.t.Helper()
		n.w.t.Fatalf("%s: record update %+v %s", n.name, update, why)
	}
	r := update.New
	written, put := n.w.puts[versionOf(&r)]
	if !put {
		fail("has a version that no node wrote")
	}
	r.Until -= n.clock
	late := r.Until - written.Until
	if r.Per == 0 {
		if r.Start -= n.clock; r.Start-written.Start != late {
			fail("has Start and Until shifted by different amounts")
		}
		r.Start = written.Start
	}
	if r.life -= n.clock; r.life < written.life {
		fail("has a shorter life than its writer gave it")
	}
	if r.Until, r.life = written.Until, written.life; late < 0 || r != written {
		fail("differs from what its writer put")
	}
	had, known := n.newestRecords[r.Key()]
	if known && had.life+n.cfg.PartitionMemory > n.time() && !update.Known {
		fail("has Known unset, although the node should remember the record")
	}
	had.life = update.Old.life // which may have become longer meanwhile
	if update.Known && (update.Old != had || !update.New.NewerThan(&update.Old)) {
		fail("is not newer than the node's version, or has another version as Old")
	}
	n.newestRecords[r.Key()] = update.New
}
