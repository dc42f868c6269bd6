package health

import "fmt"

// Headline says in a sentence how a cluster is that has these problems, the worst first.
func Headline(problems []Problem) string {
	switch n := len(problems); n {
	case 0:
		return "Nothing is wrong."
	case 1:
		return problems[0].What + "."
	case 2:
		return problems[0].What + ". There is another problem."
	default:
		return fmt.Sprintf("%s. There are %d other problems.", problems[0].What, n-1)
	}
}
