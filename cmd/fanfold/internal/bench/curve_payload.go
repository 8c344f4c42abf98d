package bench

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
)

const keyMiB = "payload_mib_per_s"

// payloadCurve measures the cost of larger inputs, up to 256 KiB, the largest that is sent without
// chunking.
var payloadCurve = &curve{
	name: "payload", title: "Input size",
	caption: "Each client submits one task and waits for its result. The input is incompressible text.",
	axis:    plot.Axis{Label: "bytes of input", Log: true, Format: plot.Bytes},
	panels: append(usualPanels[:4:4],
		panel{label: "input (MiB/s)", keys: []string{keyMiB}, names: []string{"MiB/s"}}),
	maxSize: 256 << 10, timeout: 3 * time.Minute, sizes: sizesFrom(100, 4),
	pointFunc: func() func(context.Context, *machine, float64) (Values, error) {
		return func(ctx context.Context, m *machine, x float64) (Values, error) {
			f, err := m.fleet(ctx, oneWorker(map[string]int{"default": m.Clients}))
			if err != nil {
				return nil, err
			}
			defer f.end()
			values, err := m.closedLoop(ctx, m.Clients, int(x), noOptions)
			if err == nil {
				values[keyMiB] = values[keyRate] * x / (1 << 20)
			}
			return values, err
		}
	},
}
