package change

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// sqlToken matches a comment, or else captures a token. MySQL executes what is in /*! */.
	sqlToken = regexp.MustCompile(`(?s)/\*!\d*|/\*.*?\*/|\*/|(?:#|--\s)[^\n]*|` +
		"(`(?:[^`]|``)*`|" + `'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|[\w$[:^ascii:]]+|\S)`)

	// notColumns are the other things that ALTER TABLE can add.
	notColumns = []string{"index", "key", "unique", "primary", "foreign", "fulltext", "spatial", "constraint", "check", "partition"}
)

// sqlTokens returns the tokens of a statement in lower case, with their quotes.
func sqlTokens(sql []byte) (tokens []string) {
	for _, match := range sqlToken.FindAllStringSubmatch(strings.ToLower(string(sql)), -1) {
		if match[1] != "" {
			tokens = append(tokens, match[1])
		}
	}
	return tokens
}

func unquote(token string) string { return strings.Trim(token, "`\"") }

// namesTable reports whether a statement in a database mentions source, which is database.table.
func namesTable(tokens []string, database, source string) bool {
	for i, token := range tokens {
		qualifier := database
		if i >= 2 && tokens[i-1] == "." {
			qualifier = unquote(tokens[i-2])
		}
		name, isQualifier := unquote(token), i+1 < len(tokens) && tokens[i+1] == "."
		if !isQualifier && len(qualifier)+1+len(name) == len(source) && strings.EqualFold(qualifier+"."+name, source) {
			return true
		}
	}
	return false
}

// replacesTable reports whether a statement is MariaDB's CREATE OR REPLACE TABLE.
func replacesTable(tokens []string) bool {
	return len(tokens) > 4 && slices.Equal(tokens[:4], []string{"create", "or", "replace", "table"})
}

// dropsDatabase reports whether a statement drops the database of source, which is database.table.
func dropsDatabase(tokens []string, source string) bool {
	if len(tokens) < 3 || tokens[0] != "drop" || tokens[1] != "database" && tokens[1] != "schema" {
		return false
	}
	database, _, _ := strings.Cut(source, ".")
	return slices.ContainsFunc(tokens[2:], func(token string) bool { return strings.EqualFold(unquote(token), database) })
}

// splitList splits tokens at their commas, up to a parenthesis that they have not opened.
func splitList(tokens []string) (items [][]string) {
	depth, start := 0, 0
	for i, token := range tokens {
		switch {
		case token == "(":
			depth++
		case token == ")" && depth == 0:
			return append(items, tokens[start:i])
		case token == ")":
			depth--
		case token == "," && depth == 0:
			items, start = append(items, tokens[start:i]), i+1
		}
	}
	return append(items, tokens[start:])
}

// addedColumns returns the columns that an ALTER TABLE may add with other values than NULL, and
// those that it certainly adds with NULL.
func addedColumns(tokens []string) (filled, null []string) {
	for _, clause := range splitList(tokens) {
		at := slices.Index(clause, "add")
		if at < 0 {
			continue
		}
		clause = clause[at+1:]
		certain := !slices.Contains(clause, "exists")
		for len(clause) > 0 && slices.Contains([]string{"column", "if", "not", "exists"}, clause[0]) {
			clause = clause[1:]
		}
		if len(clause) > 0 && clause[0] == "(" {
			clause = clause[1:]
		}
		for _, column := range splitList(clause) {
			switch {
			case len(column) == 0 || slices.Contains(notColumns, column[0]):
			case fills(column[1:]):
				filled = append(filled, unquote(column[0]))
			case certain:
				null = append(null, unquote(column[0]))
			}
		}
	}
	return filled, null
}

// fills reports whether a column's definition has a default, also an implicit or generated one.
func fills(definition []string) bool {
	for i, token := range definition {
		null := i+1 < len(definition) && definition[i+1] == "null"
		if token == "default" && !null || token == "not" && null || slices.Contains([]string{"as", "auto_increment", "serial", "primary"}, token) {
			return true
		}
	}
	return false
}
