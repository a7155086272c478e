package inside

// A URLSource is embedded in strict.Options. It adds no exported name there.
type URLSource struct{ read *func() string } // a pointer keeps the options comparable

func (s *URLSource) source() *URLSource { return s }

type redisOptions interface{ source() *URLSource }

// SetURLSource makes the store call read after each failure of its connection, and use the credentials of
// that URL from then on. read returns "" if it fails.
func SetURLSource(o redisOptions, read func() string) { o.source().read = &read }

// ReadURL returns the current URL, or "" if s has none.
func ReadURL(s URLSource) string {
	if s.read == nil {
		return ""
	}
	return (*s.read)()
}
