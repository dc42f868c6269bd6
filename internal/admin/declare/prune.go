package declare

import (
	"context"
	"fmt"
	"strings"
)

// Pruning deletes what files do not mention, and a mistake makes files mention less: a failed
// template leaves an empty file, a copy is cut short, a pipeline runs in the wrong directory. YAML
// stays valid through all of these. So a plan that looks like one of them is refused, even if the
// caller has confirmed in advance.

// maxLossyDeletions is in how many steps pruning may lose data, unless the caller allows more. It
// leaves room for retiring the topics of one application.
const maxLossyDeletions = 5

// checkFiles refuses to prune by files that are visibly incomplete or foreign.
func (p *planner) checkFiles(ctx context.Context) error {
	if !p.opts.Prune {
		return nil
	}
	if empty := p.files.empty; len(empty) > 0 {
		return fmt.Errorf("--prune is refused, because what an empty file declared would be deleted: %s (restore or remove the file)", strings.Join(empty, ", "))
	}
	if k := p.files.kustomization; k.isSet() {
		return k.errorf("--prune is refused, because what this Kustomization adds or changes would be deleted (%s)", kustomizeRemedy)
	}
	declared := p.files.clusterID
	if !declared.isSet() {
		return nil
	}
	id, err := p.id(ctx)
	if err == nil && id != declared.text() {
		err = declared.errorf("--prune is refused, because the file is for cluster %s, and this is cluster %s (check the bootstrap server, or change %s)", declared.text(), id, clusterIDKey)
	}
	return err
}

// weigh notes how many of the cluster's resources of one kind are undeclared. Each section that
// deletes resources calls it.
func (p *planner) weigh(plural string, undeclared, existing int) {
	if p.mass == "" && 2*undeclared > existing {
		p.mass = fmt.Sprintf("%d of %d %s", undeclared, existing, plural)
	}
}

// checkDeletions refuses to prune more than [Options.MaxDeletions] allows.
func (p *planner) checkDeletions() error {
	deletions, lossy := 0, 0
	for _, s := range p.Steps {
		if deletions += s.deletions; s.deletions > 0 && len(s.Losses) > 0 {
			lossy++
		}
	}
	var cause string
	switch most := p.opts.MaxDeletions; {
	case deletions <= most:
		return nil
	case most > 0:
		cause = fmt.Sprintf("make %d deletions, and only %d are allowed", deletions, most)
	case p.mass != "":
		cause = "delete " + p.mass
	case lossy > maxLossyDeletions:
		cause = fmt.Sprintf("lose data in %d changes", lossy)
	default:
		return nil
	}
	return fmt.Errorf("--prune is refused, because it would %s; are the files complete, and for this cluster? (list the deletions with: --max-deletions %d --dry-run)", cause, deletions)
}
