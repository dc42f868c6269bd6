package change

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/schema/typed"
)

var (
	// sqlToken matches a comment, or else captures a token. MySQL executes what is in /*! */.
	sqlToken = regexp.MustCompile(`(?s)/\*!\d*|/\*.*?\*/|\*/|(?:#|--\s)[^\n]*|` +
		"(`(?:[^`]|``)*`|" + `'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|[\w$[:^ascii:]]+|\S)`)

	// notColumns are the other things that ALTER TABLE can add.
	notColumns = []string{"index", "key", "unique", "primary", "foreign", "fulltext", "spatial", "constraint", "check", "partition", "period", "system"}
)

// sqlTokens returns the tokens of a statement with their quotes, in lower case unless they are
// string literals. spelling has the first spelling of each.
func sqlTokens(sql []byte) (tokens []string, spelling map[string]string) {
	spelling = map[string]string{}
	for _, match := range sqlToken.FindAllStringSubmatch(string(sql), -1) {
		token := match[1]
		if token == "" {
			continue
		}
		if token[0] != '\'' {
			token = strings.ToLower(token)
		}
		tokens, spelling[token] = append(tokens, token), cmp.Or(spelling[token], match[1])
	}
	return tokens, spelling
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

// A rename is a clause of ALTER TABLE that gives a column another name.
type rename struct{ from, to string }

// An addition is a column that ALTER TABLE adds.
type addition struct {
	name        string
	typ         typed.Type
	conditional bool        // IF NOT EXISTS
	filled      bool        // existing rows may get other values than NULL
	value       typed.Value // which they get; null if it is no constant
}

// alterations returns what an ALTER TABLE renames and adds.
func alterations(tokens []string, spelling map[string]string) (renames []rename, added []addition) {
	name := func(token string) string { return unquote(spelling[token]) }
	for _, clause := range splitList(tokens) {
		at := slices.IndexFunc(clause, func(token string) bool { return token == "add" || token == "change" || token == "rename" })
		if at < 0 {
			continue
		}
		verb, rest, conditional := clause[at], clause[at+1:], slices.Contains(clause, "exists")
		isColumn := len(rest) > 0 && rest[0] == "column"
		for len(rest) > 0 && slices.Contains([]string{"column", "if", "not", "exists"}, rest[0]) {
			rest = rest[1:]
		}
		switch {
		case verb == "change" && len(rest) > 2:
			renames = append(renames, rename{name(rest[0]), name(rest[1])})
		case verb == "rename" && isColumn && len(rest) > 2:
			renames = append(renames, rename{name(rest[0]), name(rest[2])})
		case verb == "add":
			if len(rest) > 0 && rest[0] == "(" {
				rest = rest[1:]
			}
			for _, column := range splitList(rest) {
				if len(column) > 1 && !slices.Contains(notColumns, column[0]) {
					a := parseAddition(column[1:])
					a.name, a.conditional = name(column[0]), conditional
					added = append(added, a)
				}
			}
		}
	}
	return renames, added
}

// parseAddition takes the definition of a column, which begins with its type.
func parseAddition(definition []string) (a addition) {
	end := 1
	if end < len(definition) && definition[end] == "(" {
		end = max(slices.Index(definition, ")"), end) + 1
	}
	declaration, options := strings.Join(definition[:end], ""), definition[end:]
	if slices.Contains(options, "unsigned") || slices.Contains(options, "zerofill") {
		declaration += " unsigned"
	}
	t := parseMySQLType(declaration)
	a.typ = t.typ
	var literal []string
	var required, computed bool
	for i, token := range options {
		null := i+1 < len(options) && options[i+1] == "null"
		required = required || token == "not" && null
		computed = computed || slices.Contains([]string{"as", "auto_increment", "serial", "primary"}, token)
		if token == "default" && !null {
			literal = options[i+1:]
			a.filled = true
		}
	}
	computed = computed || t.name == "serial"
	switch a.filled = a.filled || required || computed; {
	case computed:
	case literal != nil:
		a.value = t.constant(literal)
	case required:
		a.value = t.implicitDefault()
	}
	return a
}

var (
	numberLiteral = regexp.MustCompile(`^[-+]?\d+(\.\d+)?$`)
	// verbatim are the types that keep a literal as it is, or else fail to parse it here.
	verbatim = []string{
		"tinyint", "smallint", "mediumint", "int", "integer", "bigint", "bool", "boolean", "decimal", "numeric", "dec", "fixed",
		"float", "double", "real", "date", "datetime", "char", "varchar", "tinytext", "text", "mediumtext", "longtext", "enum",
	}
)

// constant returns the value of the literal that tokens begin with, or null.
func (t *mysqlType) constant(tokens []string) typed.Value {
	if len(tokens) == 0 || !slices.Contains(verbatim, t.name) {
		return typed.Value{}
	}
	text := cmp.Or(map[string]string{"true": "1", "false": "0"}[tokens[0]], tokens[0])
	if rest := tokens[1:]; text[0] == '\'' {
		if len(text) < 2 || strings.Contains(text, `\`) || len(rest) > 0 && rest[0][0] == '\'' || strings.HasSuffix(text, " '") {
			return typed.Value{}
		}
		text = text[1 : len(text)-1]
	} else {
		for ; len(rest) > 0 && strings.Trim(rest[0], "0123456789.") == ""; rest = rest[1:] {
			text += rest[0]
		}
		if !numberLiteral.MatchString(text) || t.typ.Kind == typed.String {
			return typed.Value{}
		}
	}
	if t.name == "enum" {
		return typed.Value{Valid: slices.Contains(t.labels, text), Bytes: []byte(text)}
	}
	if v, ok := t.parse([]byte(text), new(typed.Arena)); ok {
		return v
	}
	return typed.Value{}
}

// implicitDefault returns what existing rows get in a column that is NOT NULL, or null.
func (t *mysqlType) implicitDefault() typed.Value {
	switch {
	case t.name == "enum" && len(t.labels) > 0:
		return typed.BytesValue([]byte(t.labels[0]))
	case strings.HasSuffix(t.name, "char") || strings.HasSuffix(t.name, "text"):
		return t.constant([]string{"''"})
	}
	return t.constant([]string{"0"})
}
