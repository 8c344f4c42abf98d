package claim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// A bucket lists its open uploads without their owners, and those of a waiting export have the same
// keys as those of a canceled one. So each attempt records its uploads before it sends data, and only
// recorded uploads are ever aborted.
//
// A record is named like a temporary file of its export's claim. Release 0.9 has left other hidden
// files under such names, which count as records without uploads.

const recordPrefix = mapreduce.TempPrefix + filePrefix

var recordName = regexp.MustCompile(`^` + regexp.QuoteMeta(recordPrefix) + `(\d{12})-\d+$`)

// UploadRecord is a file with the uploads that one attempt has begun.
type UploadRecord struct {
	Name  string
	Owner string // its ID
}

type recordedUploads struct {
	Uploads []store.Upload `json:"uploads"`
}

// NewRecordName returns a name for RecordUploads.
func (c Claim) NewRecordName() string {
	return fmt.Sprint(recordPrefix, c.Owner.ID, "-", rand.Uint32())
}

// RecordUploads writes a record. The claim must exist, or the next export aborts the uploads.
func (c Claim) RecordUploads(ctx context.Context, name string, uploads []store.Upload) error {
	return writeJSON(ctx, c.Destination, name, recordedUploads{uploads}, true)
}

// UploadRecords lists the records of all exports to the destination.
func (c Claim) UploadRecords(ctx context.Context) (records []UploadRecord, _ error) {
	for file, err := range c.Destination.List(ctx, recordPrefix) {
		if err != nil {
			return nil, err
		}
		if match := recordName.FindStringSubmatch(file.Name); match != nil {
			records = append(records, UploadRecord{Name: file.Name, Owner: match[1]})
		}
	}
	return records, nil
}

// Uploads returns those in a record, or none if it is gone.
func (c Claim) Uploads(ctx context.Context, record UploadRecord) ([]store.Upload, error) {
	var recorded recordedUploads
	err := readJSON(ctx, c.Destination, record.Name, &recorded)
	return recorded.Uploads, err
}
