package authority

import (
	"bytes"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// FuzzFolder mutates one file of a node's certificate directory, as text or inside its PEM block;
// the first byte selects which and how. Loading must fail, or give the certificate that the CA
// signed.
func FuzzFolder(f *testing.F) {
	a, err := Create(f.TempDir())
	if err != nil {
		f.Fatal(err)
	}
	dir, err := a.Issue(Member{Role: certs.Node, Name: "n1", Hosts: []string{"localhost", "127.0.0.1"}}, 24*time.Hour)
	if err != nil {
		f.Fatal(err)
	}
	want, err := certs.OpenNode(dir, "n1")
	if err != nil {
		f.Fatal(err)
	}
	signed := want.Current().Cert.Leaf.RawTBSCertificate
	names := []string{certs.CAFile, certs.CertFile, certs.KeyFile}
	var blocks []*pem.Block
	var seeds [][]byte
	for i, name := range names {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			f.Fatal(err)
		}
		block, _ := pem.Decode(text)
		blocks, seeds = append(blocks, block), append(seeds, append([]byte{byte(2 * i)}, text...), append([]byte{byte(2*i + 1)}, block.Bytes...))
	}
	testrun.FuzzBatch{Seeds: seeds, Mutations: 300}.Fuzz(f, func(t *testing.T, b []byte) {
		if len(b) == 0 {
			return
		}
		which, content := int(b[0])/2%len(names), b[1:]
		if b[0]%2 == 1 {
			content = pem.EncodeToMemory(&pem.Block{Type: blocks[which].Type, Bytes: content})
		}
		path := filepath.Join(dir, names[which])
		testrun.WriteFuzzFile(t, path, content)
		defer testrun.WriteFuzzFile(t, path, pem.EncodeToMemory(blocks[which]))
		if key, err := readKey(path); err == nil && key == nil {
			t.Fatal("neither a key nor an error")
		}
		member, memberErr := readMember(dir)
		got, err := certs.OpenNode(dir, "n1")
		if err == nil && (!bytes.Equal(got.Current().Cert.Leaf.RawTBSCertificate, signed) || (memberErr == nil && member.Name != "n1")) {
			t.Fatalf("the node starts with another certificate, of %v", member)
		}
	})
}
