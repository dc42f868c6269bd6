package health

import "fmt"

// Initial says how far a broker is with the resources of ottla.initial.topics and
// ottla.initial.dir. The zero value is that of a broker that has none, or has added them all.
type Initial struct {
	Adding  bool  // its start waits for them
	Missing error // why it has started without some
}

func (i Initial) problems(node int32) []Problem {
	p := Problem{OfNode: true, Path: topicsPage, subject: "initial"}
	switch {
	case i.Adding:
		p.Kind, p.Severity, p.Unready = NotInService, Critical, true
		p.What, p.Means = fmt.Sprintf("Broker %d has not added its initial resources yet", node), "It is ready once it has, or has tried for some seconds."
	case i.Missing != nil:
		p.Kind, p.Severity = TopicNotCreated, Warning
		p.What = fmt.Sprintf("Broker %d cannot add its initial resources", node)
		p.Means = sentence(i.Missing.Error()) + " It keeps trying. After a change of ottla.initial.topics (KAFKA_CREATE_TOPICS) or of the files in ottla.initial.dir, restart it."
	default:
		return nil
	}
	return []Problem{p}
}
