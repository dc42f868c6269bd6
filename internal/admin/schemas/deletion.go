package schemas

import (
	"context"
	"fmt"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

// A Deletion has the versions of a subject that were, or with DryRun would be, deleted.
type Deletion struct {
	Subject   string  `json:"subject"`
	Versions  []int32 `json:"versions"`
	Permanent bool    `json:"permanent"`
	DryRun    bool    `json:"dry_run,omitempty"`
}

// PlanDeletion plans a [Registry.Delete]. Only a permanent one loses something.
func (r *Registry) PlanDeletion(ctx context.Context, subject string, number int32, permanent bool) (*admin.Plan[Deletion], error) {
	if err := r.RefuseAlias(ctx, subject); err != nil {
		return nil, err
	}
	numbers, lastID, err := r.toDelete(ctx, subject, number, permanent)
	if err != nil {
		return nil, err
	}
	what, how := humanize.Plural(len(numbers), "version"), "softly"
	if number != 0 {
		number, what = numbers[0], fmt.Sprint("version ", numbers[0])
	}
	plan := &admin.Plan[Deletion]{Result: Deletion{subject, numbers, permanent, true}}
	if permanent {
		how, plan.Losses = "permanently", []string{"records with a schema that no other subject has can no longer be decoded"}
	}
	what += " of " + subject + " " + how
	plan.Action, plan.Effects, plan.Done = "delete "+what, []string{"deletes " + what}, "deleted "+what
	plan.RestOn("the subject has other versions now", numbers, lastID)
	plan.Apply = func(ctx context.Context) (Deletion, error) {
		if err := r.Delete(ctx, subject, number, permanent); err != nil {
			return Deletion{}, err
		}
		return Deletion{Subject: subject, Versions: numbers, Permanent: permanent}, nil
	}
	return plan, nil
}

// toDelete returns the numbers of the versions that a deletion names, and the id of the last one's
// schema. A subject that was deleted permanently and registered again has the same numbers.
func (r *Registry) toDelete(ctx context.Context, subject string, number int32, permanent bool) (numbers []int32, lastID int32, err error) {
	if number != 0 {
		v, err := r.Version(ctx, subject, number)
		return []int32{v.Number}, v.ID, err
	}
	if numbers, err = r.Numbers(ctx, subject, permanent); err != nil || len(numbers) == 0 {
		return numbers, 0, err
	}
	last, _ := r.Version(ctx, subject, numbers[len(numbers)-1]) // deleting a subject needs no permission to read it
	return numbers, last.ID, nil
}
