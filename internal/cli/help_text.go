package cli

import (
	"path"
	"regexp"
	"strings"
	"unicode/utf8"
)

// This file turns a guide into text for a terminal. It knows only the Markdown that the guides use,
// and TestHelpPages checks that none of it is left over. Code spans keep their backticks, as in the
// help of commands.

// textWidth is the number of columns at which prose is wrapped. Code is never wrapped.
const textWidth = 80

var (
	htmlComment = regexp.MustCompile(`(?ms)^<!--.*?-->\n`)
	listMarker  = regexp.MustCompile(`^ *(- |\d+\. )?`)
	// inlineMarkup matches a code span, a link with its text and target, or bold or italic text.
	inlineMarkup = regexp.MustCompile("`[^`]*`" + `|\[([^\]]*)\]\(([^)]*)\)|\*\*(.+?)\*\*|\*(\w[^*]*)\*`)
	// textWord matches what is not broken across lines: a word, with the code spans in it.
	textWord   = regexp.MustCompile("(?:`[^`]*`|\\S)+")
	blankLines = regexp.MustCompile(`\n{3,}`)
)

// A textPage is the text of a guide while it is written.
type textPage struct {
	strings.Builder
	folder string // of the guide, below docs
}

// plainText renders the Markdown of a guide in a folder of docs.
func plainText(folder, markdown string) string {
	p := &textPage{folder: folder}
	lines := strings.Split(htmlComment.ReplaceAllString(markdown, ""), "\n")
	for len(lines) > 0 {
		lines = lines[p.block(lines):]
	}
	return strings.TrimSpace(blankLines.ReplaceAllString(p.String(), "\n\n")) + "\n"
}

// block writes the block with which lines begin, and returns the number of its lines.
func (p *textPage) block(lines []string) int {
	first, n := lines[0], 1
	switch {
	case isFence(first):
		for ; n < len(lines) && !isFence(lines[n]); n++ {
			p.WriteString(strings.TrimRight("    "+lines[n], " ") + "\n")
		}
		return min(n+1, len(lines))
	case strings.HasPrefix(first, "|"):
		for n < len(lines) && strings.HasPrefix(lines[n], "|") {
			n++
		}
		p.table(lines[:n])
	case strings.HasPrefix(first, "#"):
		title, rule := p.inline(strings.TrimLeft(first, "# ")), "-"
		if strings.HasPrefix(first, "# ") {
			rule = "="
		}
		p.WriteString(title + "\n" + strings.Repeat(rule, utf8.RuneCountInString(title)) + "\n")
	case first == "":
		p.WriteString("\n")
	default:
		for n < len(lines) && continuesParagraph(lines[n]) {
			n++
		}
		marker := listMarker.FindString(first)
		p.wrap(marker, strings.Repeat(" ", len(marker)), strings.Join(lines[:n], " ")[len(marker):])
	}
	return n
}

func isFence(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "```") }

// continuesParagraph reports whether a line is prose that does not begin a list item.
func continuesParagraph(line string) bool {
	return line != "" && !isFence(line) && strings.TrimSpace(listMarker.FindString(line)) == ""
}

// table writes each row as a paragraph, since most cells are sentences that fit no column. Each
// cell is labelled by its column's heading.
func (p *textPage) table(rows []string) {
	cells := func(row string) []string { return strings.Split(strings.Trim(row, "|"), "|") }
	headings := cells(rows[0])
	for _, row := range rows[min(2, len(rows)):] {
		indent := "  "
		for i, cell := range cells(row) {
			if strings.TrimSpace(cell) == "" {
				continue
			}
			if i < len(headings) && strings.TrimSpace(headings[i]) != "" {
				cell = strings.TrimSpace(headings[i]) + ":" + cell
			}
			p.wrap(indent, "      ", cell)
			indent = "    "
		}
		p.WriteString("\n")
	}
}

// wrap writes a paragraph. Its first line begins with first, and the others with rest.
func (p *textPage) wrap(first, rest, markdown string) {
	line := first
	for i, word := range textWord.FindAllString(p.inline(markdown), -1) {
		switch {
		case i == 0:
			line += word
		case utf8.RuneCountInString(line+" "+word) > textWidth:
			p.WriteString(line + "\n")
			line = rest + word
		default:
			line += " " + word
		}
	}
	p.WriteString(line + "\n")
}

// inline removes emphasis, and writes where each link leads after its text.
func (p *textPage) inline(markdown string) string {
	return inlineMarkup.ReplaceAllStringFunc(markdown, func(match string) string {
		switch m := inlineMarkup.FindStringSubmatch(match); match[0] {
		case '`':
			return match
		case '[':
			return p.inline(m[1]) + p.destination(m[2])
		default:
			return p.inline(m[3] + m[4])
		}
	})
}

// destination says where a link leads: to another guide, a file of the repository, or a URL. It is
// empty for a heading of the same page.
func (p *textPage) destination(target string) string {
	if strings.Contains(target, "://") {
		return " (" + target + ")"
	}
	file, _, _ := strings.Cut(target, "#")
	if file == "" {
		return ""
	}
	file = path.Join("docs", p.folder, file)
	if folder := path.Dir(file); folder == "docs/start" || folder == "docs/howto" {
		return " (`ottla help " + strings.TrimSuffix(path.Base(file), ".md") + "`)"
	}
	return " (" + file + ")"
}
