package authlimit

import (
	"context"
	"errors"

	"github.com/stint-go/stint"
)

// NewCodes returns a Guard for one-time codes. It ignores [Attempt.Address], which a guesser can change.
//
// Its limit, code, allows five failures per name, and then one every 12 minutes. A repeated code counts each
// time, because it may have become right, and a right code clears nothing. Whoever can submit codes for an
// account can lock it.
//
// Call [Guard.Unlock] only after the user has proved who they are in another way, and never because they asked
// for a new code.
//
// It returns an error that lists every invalid option.
func NewCodes(node *stint.Node, o Options) (*Guard, error) {
	s := newSetup(node, o, stint.PerHour(5).WithName("code").WithMode(stint.Owner))
	s.rejectPasswordOptions(o)
	return s.finish(&Guard{checker: &codes{wrong: s.limit(s.main, s.byName, "")}, usesName: true})
}

type codes struct {
	wrong  *limit
	queues keyQueues
}

func (c *codes) check(ctx context.Context, a Attempt, verify func() error) error {
	wrong := c.wrong.counter(a.Name)
	heldAt, err := c.queues.admit(ctx, &wrong, codeAttempt{&wrong})
	if err != nil {
		return err
	}
	defer settle(ctx, 1, &wrong) // also after a panic
	err = verifyInTime(heldAt, verify)
	if !errors.Is(err, ErrWrong) {
		settle(ctx, 0, &wrong)
	}
	return err
}

func (c *codes) unlock(ctx context.Context, a Attempt) error {
	wrong := c.wrong.counter(a.Name)
	return wrong.reset(ctx)
}

// A codeAttempt is the [admission] of a code.
type codeAttempt struct{ wrong *counter }

func (a codeAttempt) estimate(ctx context.Context) (decision, error) {
	err := estimate(ctx, a.wrong)
	return decide(a.wrong), err
}

func (a codeAttempt) acquire(ctx context.Context) (_ decision, err error) {
	if decide(a.wrong).action == hold {
		err = a.wrong.hold(ctx)
	}
	return decide(a.wrong), err
}
