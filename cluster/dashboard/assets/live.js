// Applies live updates to the page. Without this script the page stays as it was loaded.
"use strict";
const main = document.querySelector("main");
const button = document.getElementById("live");
// a proxy may have reached the node at an address that this browser cannot
const nodes = location.host === document.body.dataset.asked ? document.body.dataset.nodes.trim().split(/\s+/).filter(Boolean) : [];
const fields = () => [...main.querySelectorAll("input, select, textarea")].map((e) => `${e.value} ${e.checked}`).join("\n");
let empty = fields(); // as the page came
let paused = false;
let failures = 0;
let stream, again;

function show(html) {
	// do not disturb a user who is confirming an action or filling in a form
	const at = document.activeElement;
	if (paused || fields() !== empty || main.querySelector("details[open]:not(.json *)") || (main.contains(at) && at.matches("input:not([type=checkbox]), select, textarea"))) return;
	if (!getSelection().isCollapsed && getSelection().anchorNode.parentElement?.closest(".problems")) return; // or copying a command
	if (!document.dispatchEvent(new CustomEvent("update", { detail: html, cancelable: true }))) { // job.js applies it in place
		empty = fields();
		return;
	}
	const reachable = () => [...main.querySelectorAll("a, button, summary, input, [tabindex]")];
	const focus = reachable().indexOf(at);
	const scrolled = [...main.querySelectorAll(".scroll, .tabs, .json, pre")].map((e) => [e.scrollLeft, e.scrollTop]);
	const kept = [...main.querySelectorAll("[data-keep]")]; // what a script has drawn
	const unfolded = [...main.querySelectorAll(".json details")].map((e) => e.open);
	main.innerHTML = html;
	main.querySelectorAll(".json details").forEach((e, i) => { e.open = unfolded[i] ?? e.open; });
	for (const e of kept) main.querySelector(`[data-keep="${e.dataset.keep}"]`)?.replaceWith(e);
	empty = fields();
	[...main.querySelectorAll(".scroll, .tabs, .json, pre")].forEach((e, i) => scrolled[i] && ([e.scrollLeft, e.scrollTop] = scrolled[i]));
	if (focus >= 0) reachable()[focus]?.focus({ preventScroll: true });
}

function connect() {
	const address = new URL(location.href);
	address.searchParams.set("live", "1");
	stream = new EventSource(address);
	stream.onmessage = (message) => { failures = 0; show(JSON.parse(message.data)); };
	stream.addEventListener("cells", (message) => document.dispatchEvent(new CustomEvent("cells", { detail: { news: JSON.parse(message.data), paused } }))); // for map.js
	stream.onerror = () => {
		// browsers do not reconnect after a response that is not a stream, so retry here
		stream.close();
		failures++;
		if (failures > 2 && nodes.length > 0) {
			location.replace(nodes[Math.floor(Math.random() * nodes.length)] + document.body.dataset.page); // this node is gone
			return;
		}
		again = setTimeout(connect, 1000);
	};
}

// Hidden tabs close their streams: a browser allows six connections per server, so a seventh tab would hang.
function follow() {
	clearTimeout(again);
	stream?.close();
	if (!document.hidden) connect();
}

document.querySelector("header [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" }); // a narrow menu scrolls
button.hidden = false;
button.addEventListener("click", () => {
	paused = !paused;
	button.textContent = paused ? "Resume updates" : "Pause updates";
	button.setAttribute("aria-pressed", String(paused));
});
document.addEventListener("visibilitychange", follow);
document.addEventListener("leaving", () => { clearTimeout(again); stream?.close(); }); // job.js is changing the page's address
document.addEventListener("arrived", () => { empty = fields(); follow(); });
follow();
