package depends

import "bytes"

// textMentionsClock reports whether SQL may have a string constant for which mentionsClock is true. It
// does not decode escapes that can stand for any character, and counts them as a mention.
func textMentionsClock(sql []byte) bool {
	for i := 0; i+2 < len(sql); i++ {
		next, third := sql[i+1], sql[i+2]
		switch sql[i] {
		case '\\':
			if next == 'x' || lower(next) == 'u' || (isDigit(next) && isDigit(third)) {
				return true
			}
		case 'u', 'U':
			if next == '&' && third == '\'' {
				return true
			}
		}
	}
	return mentionsClock(sql)
}

// mentionsClock reports whether text may contain one of the words that the input functions of dates and
// times replace with the current time. Like them, it looks only at whole runs of letters.
func mentionsClock(text []byte) bool {
	for i, c := range text {
		c = lower(c)
		if c != 'n' && c != 't' && c != 'y' {
			continue
		}
		// A letter after a backslash may stand for white space, as in E'\tnow'.
		if i > 0 && isLetter(text[i-1]) && (i == 1 || text[i-2] != '\\') {
			continue
		}
		for _, word := range [...]string{"now", "today", "tomorrow", "yesterday"} {
			if word[0] == c && continuesWith(text[i+1:], word[1:]) {
				return true
			}
		}
	}
	return false
}

// continuesWith reports whether text may start with the given end of a word. It skips what can stand
// between the letters: the quotes and backslashes of arrays, ranges and rows, and the gap between the
// parts of a string constant that continues on another line.
func continuesWith(text []byte, letters string) bool {
	for letters != "" {
		if len(text) == 0 {
			return false
		}
		switch c := text[0]; {
		case lower(c) == letters[0]:
			letters = letters[1:]
		case c == '\'':
			text = bytes.TrimLeft(text[1:], " \t\n\r\f\v")
			if len(text) == 0 || text[0] != '\'' {
				return bytes.HasPrefix(text, []byte("--"))
			}
		case c != '"' && c != '\\':
			return false
		}
		text = text[1:]
	}
	return len(text) == 0 || !isLetter(text[0])
}

// lower converts an ASCII letter to lower case. It does not turn any other byte into a letter.
func lower(c byte) byte    { return c | 0x20 }
func isLetter(c byte) bool { return 'a' <= lower(c) && lower(c) <= 'z' }
func isDigit(c byte) bool  { return '0' <= c && c <= '9' }
