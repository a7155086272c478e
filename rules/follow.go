package rules

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/fsnotify/fsnotify"
)

// maxLinks is how many symlinks may be on the way to a file, as for the kernel.
const maxLinks = 40

// followed watches the folder of a file, and of every symlink on the way to it: what is
// replaced is told by its folder, not by itself.
type followed struct {
	watcher *fsnotify.Watcher
	path    string
	names   map[string]bool // the file and the links
	folders map[string]bool
}

// follow looks at the way anew: a link may lead elsewhere now. What can be watched is, also if
// there is an error.
func (f *followed) follow() error {
	names, err := way(f.path)
	f.names = map[string]bool{}
	folders := map[string]bool{}
	for _, name := range names {
		f.names[name] = true
		folders[filepath.Dir(name)] = true
	}
	for folder := range folders {
		if e := f.watcher.Add(folder); e != nil && err == nil { // also again: it may be another one
			err = e
		}
	}
	for folder := range f.folders {
		if !folders[folder] {
			f.watcher.Remove(folder) // which may be gone already
		}
	}
	f.folders = folders
	return err
}

// concerns reports whether something has happened to the file, a link or a folder, and not only
// to a neighbour.
func (f *followed) concerns(e fsnotify.Event) bool {
	name := filepath.Clean(e.Name)
	return (f.names[name] || f.folders[name]) && e.Op != fsnotify.Chmod
}

// way is every symlink on the way to a file, and the file. With an error it is as much as
// there is.
func way(path string) (names []string, err error) {
	path, err = filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	root := filepath.VolumeName(path) + string(filepath.Separator)
	done, rest := root, strings.TrimPrefix(path, root)
	for rest != "" {
		var part string
		part, rest, _ = strings.Cut(rest, string(filepath.Separator))
		next := filepath.Join(done, part)
		target, lerr := os.Readlink(next)
		if lerr != nil { // no link, or not there
			if rest == "" {
				_, err = os.Lstat(next)
				return append(names, next), err
			}
			done = next
			continue
		}
		if names = append(names, next); len(names) > maxLinks {
			return names, errors.New("too many symlinks in " + path)
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(done, target)
		}
		done, rest = root, strings.TrimPrefix(filepath.Join(target, rest), root)
	}
	return append(names, done), nil
}
