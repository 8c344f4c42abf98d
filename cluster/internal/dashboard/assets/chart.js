// Shows a chart's values under the pointer, and lists the jobs of that interval on a click. Without
// this script, and for keyboards, each chart links to the jobs of its peak.
"use strict";
{
	const utc = (ms) => new Date(ms).toISOString().slice(0, 19);
	let pointer = null;

	/** @returns {{svg: SVGSVGElement, index: number, from: number, to: number} | null} */
	function pointAt({ clientX, clientY }) {
		const svg = document.elementFromPoint(clientX, clientY)?.closest(".chart svg");
		if (!svg) return null;
		const box = svg.getBoundingClientRect();
		const points = svg.viewBox.baseVal.width;
		const index = Math.max(0, Math.min(points - 1, Math.floor(((clientX - box.left) / box.width) * points)));
		const step = Number(svg.dataset.step);
		const from = Number(svg.dataset.start) + index * step;
		return { svg, index, from, to: from + step };
	}

	function show() {
		const at = pointer && pointAt(pointer);
		for (const chart of document.querySelectorAll(".chart")) {
			const [axis, tip] = chart.querySelectorAll(".x");
			const cursor = chart.querySelector(".cursor");
			axis.hidden = Boolean(at);
			tip.hidden = !at;
			cursor.setAttribute("width", at ? "1" : "0");
			if (!at) continue;
			cursor.setAttribute("x", String(at.index));
			const values = chart.querySelector("svg").dataset.tips.split("|")[at.index];
			tip.textContent = `${utc(at.from).slice(5).replace("T", " ")} · ${values || "none"}`;
		}
	}

	document.addEventListener("mousemove", (event) => {
		pointer = event;
		show();
	});
	document.addEventListener("click", (event) => {
		const at = event.detail > 0 && pointAt(event);
		if (!at) return;
		const address = new URL(at.svg.dataset.jobs, location.href);
		address.searchParams.set("since", utc(at.from));
		address.searchParams.set("until", utc(at.to));
		location.assign(address);
	});
	new MutationObserver(show).observe(document.querySelector("main"), { childList: true });
}
