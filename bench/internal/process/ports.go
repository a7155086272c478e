package process

import (
	"fmt"
	"io"
	"sync"

	"github.com/stint-go/stint/internal/testkit"
)

// reserved refers to the locks of this process's ports, which the garbage collector would
// otherwise close.
var reserved struct {
	sync.Mutex
	locks []io.Closer
}

// FreeAddrs returns n unused addresses of a loopback host. They stay reserved until this process
// ends, so that another test or benchmark cannot choose one before its server listens.
func FreeAddrs(host string, n int) ([]string, error) {
	reserved.Lock()
	defer reserved.Unlock()
	addrs := make([]string, n)
	for i := range addrs {
		port, lock, err := testkit.ReservePort()
		if err != nil {
			return nil, err
		}
		reserved.locks = append(reserved.locks, lock)
		addrs[i] = fmt.Sprintf("%s:%d", host, port)
	}
	return addrs, nil
}
