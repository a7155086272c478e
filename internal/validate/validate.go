// Package validate collects validation errors, so that every problem with an
// input is reported at once. It also holds the size limits that several packages
// enforce.
package validate

import (
	"errors"
	"fmt"
)

const (
	// MaxName is the maximum length in bytes of the name of a node or a limit.
	MaxName = 128

	// MaxText is the maximum length in bytes of a limit's text form. It fits every
	// option at its longest, and keeps the errors of one text from flooding a log.
	MaxText = 1024
)

// Errors is a list of validation errors. The zero value is an empty list.
type Errors []error

// Add appends an error formatted as by [fmt.Errorf].
func (e *Errors) Add(format string, args ...any) {
	*e = append(*e, fmt.Errorf(format, args...))
}

// AddField appends the error that [Field] returns.
func (e *Errors) AddField(field, format string, args ...any) {
	*e = append(*e, Field(field, format, args...))
}

// Err joins the errors, each on its own line as "prefix: error". It returns nil
// if the list is empty.
func (e Errors) Err(prefix string) error {
	lines := make([]error, len(e))
	for i, err := range e {
		lines[i] = fmt.Errorf("%s: %w", prefix, err)
	}
	return errors.Join(lines...)
}

// A FieldError reports an invalid configuration field.
type FieldError struct {
	Field string // the Go name, such as "MaxKeys"
	Err   error  // the rest of the sentence, such as "is -1: use a positive number"
}

// Field returns a [*FieldError]. The formatted text continues a sentence that
// starts with the field's name.
func Field(field, format string, args ...any) error {
	return &FieldError{Field: field, Err: fmt.Errorf(format, args...)}
}

// Error returns the field's name followed by the problem.
func (e *FieldError) Error() string { return e.Field + " " + e.Err.Error() }

// Unwrap returns e.Err.
func (e *FieldError) Unwrap() error { return e.Err }

// Rename returns err with fields renamed according to names, for example from
// "MaxKeys" to "--max-keys". A renamed error loses its prefix; other errors are
// unchanged. err may be a single error or the result of [Errors.Err].
func Rename(err error, names map[string]string) error {
	if list, ok := err.(interface{ Unwrap() []error }); ok {
		var renamed []error
		for _, err := range list.Unwrap() {
			renamed = append(renamed, Rename(err, names))
		}
		return errors.Join(renamed...)
	}
	if field, ok := errors.AsType[*FieldError](err); ok && names[field.Field] != "" {
		return &FieldError{Field: names[field.Field], Err: field.Err}
	}
	return err
}
