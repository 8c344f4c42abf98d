// Draws the items of a map, a pixel or a square each, from the changes in the page's stream.
"use strict";
{
	const names = ["is queued", "has succeeded", "was discarded", "is running", "is retrying", "has failed"];
	const low = 440, tall = 900; // pixels: of squares, and of points; more items than fit share points
	const marked = 3; // states from here on are seen among a million others: their points are larger
	const themes = matchMedia("(prefers-color-scheme: dark)");
	let states = new Uint8Array(0);
	let grid; // how the items lie on the canvas

	const canvas = () => document.querySelector(".items canvas");

	function colours() {
		const probe = document.createElement("canvas").getContext("2d", { willReadFrequently: true });
		return names.map((_, i) => {
			probe.fillStyle = getComputedStyle(document.documentElement).getPropertyValue("--c" + i).trim();
			probe.fillRect(0, 0, 1, 1);
			return new Uint32Array(probe.getImageData(0, 0, 1, 1).data.buffer)[0];
		});
	}

	function lay(width) {
		const total = states.length;
		for (let size = 16; size >= 1; size--) {
			const columns = Math.floor(width / size);
			const rows = Math.ceil(total / columns);
			if (rows * size <= low || size === 1) {
				const each = Math.max(1, Math.ceil(total / (columns * tall))); // items of a point
				return { size, columns, each, rows: Math.ceil(total / each / columns), width: columns * size };
			}
		}
	}

	let drawing = false, again = false;

	// A million items take some time to draw, so draw in bands, and yield to the browser between them.
	async function draw() {
		again = true;
		if (drawing) return;
		drawing = true;
		try {
			while (again) {
				again = false;
				const on = canvas();
				if (!on || states.length === 0) return;
				grid = lay(on.parentElement.clientWidth);
				const height = grid.rows * grid.size, tall = Math.ceil(64 / grid.size);
				if (on.width !== grid.width || on.height !== height) [on.width, on.height] = [grid.width, height];
				const context = on.getContext("2d");
				const palette = colours();
				for (let row = 0; row < grid.rows; row += tall) {
					await new Promise(requestAnimationFrame);
					for (const end = performance.now() + 5; ; row += tall) {
						context.putImageData(band(row, Math.min(row + tall, grid.rows), palette), 0, row * grid.size);
						if (row + tall >= grid.rows || performance.now() > end) break;
					}
				}
			}
		} finally {
			drawing = false;
		}
	}

	// band draws some rows of the grid.
	function band(from, to, palette) {
		const { size, columns, each, width } = grid;
		const image = new ImageData(width, (to - from) * size);
		const points = new Uint32Array(image.data.buffer);
		const first = from * columns * each, last = Math.min(to * columns * each, states.length);
		const square = (item, side) => {
			const point = Math.floor((item - first) / each), x = (point % columns) * size, y = Math.floor(point / columns) * size;
			for (let dy = 0; dy < side && y + dy < image.height; dy++) points.fill(palette[states[item]], (y + dy) * width + x, (y + dy) * width + Math.min(x + side, width));
		};
		if (size === 1) {
			for (let item = first, point = 0; item < last; item += each) points[point++] = palette[states[item]];
		} else {
			for (let item = first; item < last; item++) square(item, size > 3 ? size - 1 : size);
		}
		if (size < 3) {
			for (let item = first; item < last; item++) if (states[item] >= marked) square(item, 3);
		}
		return image;
	}

	function itemAt(event) {
		const box = canvas().getBoundingClientRect();
		const x = Math.floor((event.clientX - box.left) / grid.size), y = Math.floor((event.clientY - box.top) / grid.size);
		const item = (y * grid.columns + x) * grid.each;
		return x < grid.columns && item < states.length ? item : -1;
	}

	document.addEventListener("cells", ({ detail: { news, paused } }) => {
		if (news.fresh || states.length !== news.total) states = new Uint8Array(news.total);
		const runs = news.runs ?? [];
		for (let i = 0, at = 0; i < runs.length; i += 3) {
			at += runs[i];
			states.fill(runs[i + 2], at, at += runs[i + 1]);
		}
		if (!paused && (news.fresh || runs.length > 0)) draw();
	});
	document.addEventListener("mousemove", (event) => {
		if (!grid || event.target !== canvas()) return;
		const item = itemAt(event);
		document.getElementById("item").textContent = item < 0 ? "\u00a0" : grid.each > 1 ? `items ${item} to ${Math.min(item + grid.each, states.length) - 1}` : `item ${item} ${names[states[item]]}`;
	});
	document.addEventListener("click", (event) => {
		if (!grid || event.target !== canvas()) return;
		const item = itemAt(event);
		if (item < 0) return;
		const to = new URL(location.href);
		to.pathname = to.pathname.replace(/[^/]*$/, "task");
		to.searchParams.set("shard", item);
		location.assign(to);
	});
	addEventListener("resize", draw);
	themes.addEventListener("change", draw);
}
