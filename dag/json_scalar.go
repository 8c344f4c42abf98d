package dag

// text consumes a string. The next byte must be its opening quote.
func (w *window) text() error {
	w.pos++
	for {
		i := w.pos
		for i < len(w.buf) && w.buf[i] != '"' && w.buf[i] != '\\' && w.buf[i] >= ' ' {
			i++
		}
		for w.pos = i; w.pos < len(w.buf); {
			c := w.buf[w.pos]
			if c == '"' {
				w.pos++
				return nil
			}
			if c < ' ' {
				return w.syntaxError("a control character must be escaped in a string", c)
			}
			w.pos++
			if c == '\\' {
				if err := w.escape(); err != nil {
					return err
				}
			}
		}
		more, err := w.fill()
		if err != nil {
			return err
		}
		if !more {
			return w.syntaxError("wants the end of the string", 0)
		}
	}
}

// escape consumes the rest of an escape sequence after the backslash.
func (w *window) escape() error {
	c, err := w.peek()
	if err != nil {
		return err
	}
	switch c {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		w.pos++
		return nil
	case 'u':
	default:
		return w.syntaxError("wants one of the escapes of JSON", c)
	}
	w.pos++
	for range 4 {
		if c, err = w.peek(); err != nil {
			return err
		}
		if !(('0' <= c && c <= '9') || ('a' <= c && c <= 'f') || ('A' <= c && c <= 'F')) {
			return w.syntaxError("wants four hexadecimal digits", c)
		}
		w.pos++
	}
	return nil
}

func (w *window) literal(word string) error {
	for i := range len(word) {
		c, err := w.peek()
		if err != nil {
			return err
		}
		if c != word[i] {
			return w.syntaxError("wants "+word, c)
		}
		w.pos++
	}
	return nil
}

// number consumes -?(0|[1-9][0-9]*)(.[0-9]+)?([eE][+-]?[0-9]+)?
func (w *window) number() error {
	if w.positiveInteger() {
		return nil
	}
	c, err := w.peek()
	if err == nil && c == '-' {
		w.pos++
		c, err = w.peek()
	}
	if err != nil {
		return err
	}
	if c == '0' {
		w.pos++
	} else if err := w.digits(); err != nil {
		return err
	}
	if c, err = w.peek(); err != nil {
		return err
	}
	if c == '.' {
		w.pos++
		if err := w.digits(); err != nil {
			return err
		}
		if c, err = w.peek(); err != nil {
			return err
		}
	}
	if c != 'e' && c != 'E' {
		return nil
	}
	w.pos++
	if c, err = w.peek(); err != nil {
		return err
	}
	if c == '+' || c == '-' {
		w.pos++
	}
	return w.digits()
}

// positiveInteger is the fast path of number. It consumes a positive integer that ends within the
// window, and reports whether there was one.
func (w *window) positiveInteger() bool {
	i := w.pos
	if w.buf[i] < '1' || w.buf[i] > '9' {
		return false
	}
	for i < len(w.buf) && '0' <= w.buf[i] && w.buf[i] <= '9' {
		i++
	}
	if i == len(w.buf) || w.buf[i] == '.' || w.buf[i] == 'e' || w.buf[i] == 'E' {
		return false
	}
	w.pos = i
	return true
}

// skipSimpleItems consumes list items for as long as they are positive integers or strings without
// escapes and end within the window, and returns their number. Long lists mostly consist of such
// items, and this loop is three times as fast as the general one.
func (w *window) skipSimpleItems() (n uint64) {
	buf, i := w.buf, w.pos
	for i+1 < len(buf) && buf[i] == ',' {
		i++
		switch {
		case '1' <= buf[i] && buf[i] <= '9':
			for i < len(buf) && '0' <= buf[i] && buf[i] <= '9' {
				i++
			}
		case buf[i] == '"':
			for i++; i < len(buf) && buf[i] != '"' && buf[i] != '\\' && buf[i] >= ' '; i++ {
			}
			if i == len(buf) || buf[i] != '"' {
				return n
			}
			i++
		default:
			return n
		}
		if i == len(buf) || (buf[i] != ',' && buf[i] != ']') {
			return n
		}
		w.pos = i
		n++
	}
	return n
}

// digits consumes one or more digits.
func (w *window) digits() error {
	for n := 0; ; n++ {
		c, err := w.peek()
		if err != nil {
			return err
		}
		if c < '0' || c > '9' {
			if n == 0 {
				return w.syntaxError("wants a digit", c)
			}
			return nil
		}
		w.pos++
	}
}
