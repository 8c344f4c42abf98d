package mutants

import (
	"embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/txtar"
)

// texts holds each bug's patch as a txtar archive. A section is named after a source file. If the
// next section is named "with", it replaces this section's text, which must occur exactly once in
// the file. Otherwise the section is the content of a new file.
//
//go:embed bugs/*.txt
var texts embed.FS

// with is the name of the txtar section that holds a replacement.
const with = "with"

// planted applies the bug's patch to the source files that read returns. It returns the contents of
// the changed and new files, by path.
func (b *Bug) planted(read func(name string) ([]byte, error)) (map[string]string, error) {
	data, err := texts.ReadFile("bugs/" + b.Name + ".txt")
	if err != nil {
		return nil, err
	}
	parts := txtar.Parse(data).Files
	files := map[string]string{}
	for i := 0; i < len(parts); i++ {
		name, text := parts[i].Name, strings.TrimSuffix(string(parts[i].Data), "\n")
		if i+1 == len(parts) || parts[i+1].Name != with {
			if _, err := read(name); err == nil {
				return nil, fmt.Errorf("bug %s: the new file %s already exists", b.Name, name)
			}
			files[name] = text + "\n"
			continue
		}
		i++
		if _, ok := files[name]; !ok {
			content, err := read(name)
			if err != nil {
				return nil, fmt.Errorf("bug %s: %w", b.Name, err)
			}
			files[name] = string(content)
		}
		if n := strings.Count(files[name], text); n != 1 {
			return nil, fmt.Errorf("bug %s: %s contains the text to replace %d times instead of once:\n%s", b.Name, name, n, text)
		}
		files[name] = strings.Replace(files[name], text, strings.TrimSuffix(string(parts[i].Data), "\n"), 1)
	}
	return files, nil
}

// notice returns the source of a file that logs a warning about the planted bug at startup.
func notice(bug string) string {
	return fmt.Sprintf("package cluster\n\nimport \"log/slog\"\n\nfunc init() { slog.Warn(\"a bug is planted in this binary\", \"bug\", %q) }\n", bug)
}

// Plant writes the patched files into dir, together with an overlay file for `go build -overlay`.
// It returns the path of the overlay file.
func (b *Bug) Plant(source, dir string) (string, error) {
	files, err := b.planted(func(name string) ([]byte, error) { return os.ReadFile(filepath.Join(source, name)) })
	if err != nil {
		return "", err
	}
	files["cluster/planted_notice.go"] = notice(b.Name)
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for name, content := range files {
		path := filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			return "", err
		}
		overlay.Replace[filepath.Join(source, name)] = path
	}
	data, err := json.MarshalIndent(overlay, "", "  ")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, data, 0o644)
}
