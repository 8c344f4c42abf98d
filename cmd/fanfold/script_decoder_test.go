package main

import (
	"bytes"
	"encoding/json"
	"net/http/httptest"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/sdk"
)

// decoder JSON: serves a decoder for the node's pages at $DECODER; $SEALED is the document as its
// codec stores it.
func scriptDecoder(ts *testscript.TestScript, neg bool, args []string) {
	codec, err := sdk.NewAESGCM("k1", map[string][]byte{"k1": bytes.Repeat([]byte{1}, 32)})
	ts.Check(err)
	server := httptest.NewServer(sdk.NewDecoder(codec, "http://"+ts.Getenv("FANFOLD_ADDR")))
	ts.Defer(server.Close)
	ts.Setenv("DECODER", server.URL)
	sealed, err := codec.Encode([]byte(args[0]), nil)
	ts.Check(err)
	text, err := json.Marshal(sealed)
	ts.Check(err)
	ts.Setenv("SEALED", string(text))
}
