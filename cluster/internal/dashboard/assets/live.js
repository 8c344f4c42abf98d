// Applies live updates to the page. Without this script the page stays as it was loaded.
"use strict";
const main = document.querySelector("main");
const button = document.getElementById("live");
// a proxy may have reached the node at an address that this browser cannot
const nodes = location.host === document.body.dataset.asked ? document.body.dataset.nodes.trim().split(/\s+/).filter(Boolean) : [];
const fields = () => [...main.querySelectorAll("input, select, textarea")].map((e) => `${e.value} ${e.checked}`).join("\n");
const still = main.querySelector("[data-still]") !== null; // the page costs too much to repeat
let empty = fields(); // as the page came
let paused = false;
let failures = 0;
let stream, again;
let unshown; // the latest content, until the page can take it
let currentAt = new Date(); // when the page last matched the node's state
let heard = false; // an update has arrived, so the way to the node works
let polling = false;
const silenceMs = 12000; // a node sends an event at least every 10 seconds
const pollMs = 3000;
const settleMs = 300; // lets a click that is under way reach its target

// Says why the page is out of date, or nothing for "".
function report(why) {
	const notice = document.getElementById("stale");
	const text = why && `${why} This page shows the state at ${currentAt.toISOString().slice(11, 19)} UTC.`;
	if (notice.textContent !== text) notice.textContent = text; // screen readers announce each change
}

// An update would disturb a user who is confirming an action, filling in a form or copying text.
function busy() {
	const at = document.activeElement;
	return fields() !== empty || main.querySelector("details[open]:not(.json *, .stays)") ||
		(main.contains(at) && at.matches("input:not([type=checkbox]), select, textarea")) ||
		(!getSelection().isCollapsed && main.contains(getSelection().anchorNode));
}

// An update could put another job under a click or key that is on its way. Rows without a job or
// a button are harmless, and job.js updates its rows in place. On a touch screen, :hover stays on
// whatever was tapped last.
function aimsAtRow() {
	if (document.querySelector("script[src$='job.js']")) return false;
	const aimed = matchMedia("(hover: none)").matches ? ":focus-within" : ":is(:hover, :focus-within)";
	return main.querySelector(`tbody tr${aimed}:has(a.id, button, .button)`);
}

function refresh() {
	if (paused) return report("Updates are paused.");
	if (unshown && busy()) return report("Updates wait while a form or selection is open.");
	if (unshown && aimsAtRow()) return report("Updates wait while a row has the pointer or the focus.");
	if (unshown) show(unshown);
	unshown = undefined;
	currentAt = new Date();
	report("");
}

function show(html) {
	const at = document.activeElement;
	if (!document.dispatchEvent(new CustomEvent("update", { detail: html, cancelable: true }))) { // job.js applies it in place
		empty = fields();
		return;
	}
	const reachable = () => [...main.querySelectorAll("a, button, summary, input, [tabindex]")];
	const focus = reachable().indexOf(at);
	const scrolled = [...main.querySelectorAll(".scroll, .tabs, .json, pre")].map((e) => [e.scrollLeft, e.scrollTop]);
	const kept = [...main.querySelectorAll("[data-keep]")]; // what a script has drawn
	const unfolded = [...main.querySelectorAll(".json details, .stays")].map((e) => e.open);
	main.innerHTML = html;
	main.querySelectorAll(".json details, .stays").forEach((e, i) => { e.open = unfolded[i] ?? e.open; });
	for (const e of kept) main.querySelector(`[data-keep="${e.dataset.keep}"]`)?.replaceWith(e);
	empty = fields();
	[...main.querySelectorAll(".scroll, .tabs, .json, pre")].forEach((e, i) => scrolled[i] && ([e.scrollLeft, e.scrollTop] = scrolled[i]));
	if (focus >= 0) reachable()[focus]?.focus({ preventScroll: true });
}

function disconnect() {
	clearTimeout(again);
	stream?.close();
}

// Browsers neither notice a silent stream, nor reconnect after a response that is not a stream.
function reconnect(failed) {
	disconnect();
	failures++;
	if (failed) report("Not updating: the server does not answer.");
	if (!heard) polling = !polling; // a proxy or middleware may hold back a response until it ends
	if (failures > 2 && nodes.length > 0) { // this node is gone
		location.replace(nodes[Math.floor(Math.random() * nodes.length)] + document.body.dataset.page);
		return;
	}
	again = setTimeout(connect, polling && !failed ? pollMs : 1000);
}

function expectEvent() {
	clearTimeout(again);
	again = setTimeout(() => reconnect(true), silenceMs);
}

function connect() {
	const address = new URL(location.href);
	address.searchParams.set("live", polling ? "once" : "1");
	let answered = false;
	const receive = (message) => {
		heard = answered = true;
		failures = 0;
		if (message.data) unshown = JSON.parse(message.data);
		expectEvent();
		refresh();
	};
	stream = new EventSource(address);
	stream.onmessage = receive;
	stream.addEventListener("unchanged", receive);
	stream.addEventListener("cells", (message) => document.dispatchEvent(new CustomEvent("cells", { detail: { news: JSON.parse(message.data), paused } }))); // for map.js
	stream.onerror = () => reconnect(!answered);
	expectEvent();
}

// Hidden tabs close their streams: a browser allows six connections per server, so a seventh tab would hang.
function follow() {
	disconnect();
	if (!document.hidden && !still) connect();
}

button.hidden = still;
button.addEventListener("click", () => {
	paused = !paused;
	button.textContent = paused ? "Resume updates" : "Pause updates";
	button.setAttribute("aria-pressed", String(paused));
});
for (const event of ["pointerout", "focusout", "selectionchange"]) { // these may end a wait
	document.addEventListener(event, () => setTimeout(() => unshown && refresh(), settleMs));
}
document.addEventListener("visibilitychange", follow);
document.addEventListener("leaving", disconnect); // job.js is changing the page's address
document.addEventListener("arrived", () => { empty = fields(); follow(); });
follow();
