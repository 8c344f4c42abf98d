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
let signedOut = false;
const silenceMs = 12000; // a node sends an event at least every 10 seconds
const pollMs = 3000;
const settleMs = 300; // lets a click that is under way reach its target

// Says why the page is out of date, or nothing for "".
function report(why) {
	const notice = document.getElementById("stale");
	const text = why && `${why} This page shows the state at ${currentAt.toISOString().slice(11, 19)} UTC. `;
	if (notice.dataset.text === text) return; // screen readers announce each change
	notice.textContent = notice.dataset.text = text;
	if (signedOut) notice.append(Object.assign(document.createElement("a"), { href: document.body.dataset.page, text: "Sign in" }));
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
	if (signedOut) return report("You are no longer signed in.");
	if (paused) return report("Updates are paused.");
	if (unshown && busy()) return report("Updates wait while a form or selection is open.");
	if (unshown && aimsAtRow()) return report("Updates wait while a row has the pointer or the focus.");
	if (unshown) show(unshown);
	unshown = undefined;
	currentAt = new Date();
	report("");
}

// Names an element by what it leads to, because an update moves the rows of a list.
function identity(e) {
	const subject = e.closest("[data-subject]")?.dataset.subject ?? e.closest("form")?.querySelector("[name=name]")?.value;
	return JSON.stringify([e.tagName, subject, e.dataset.subject ?? e.getAttribute("href"), e.name, e.getAttribute("value")]);
}

function show(html) {
	const at = document.activeElement, focused = identity(at), top = scrollY;
	const alike = () => [...main.querySelectorAll("a, button, summary, input, [tabindex]")].filter((e) => identity(e) === focused);
	const focus = alike().indexOf(at);
	if (document.dispatchEvent(new CustomEvent("update", { detail: html, cancelable: true }))) replace(html); // or job.js has
	document.dispatchEvent(new CustomEvent("updated", { detail: top })); // for tables.js
	empty = fields();
	if (focus >= 0) (alike()[focus] ?? main).focus({ preventScroll: true });
}

function replace(html) {
	const scrolling = () => [...main.querySelectorAll(".scroll, .json, pre")];
	const scrolled = scrolling().map((e) => [e.scrollLeft, e.scrollTop]);
	const kept = [...main.querySelectorAll("[data-keep]")]; // what a script has drawn
	const folds = () => [...main.querySelectorAll(".json details, .stays")].map((e, i) => [e.closest("[data-subject]")?.dataset.subject ?? i, e]);
	const old = new Map(folds());
	main.innerHTML = html;
	for (const [key, e] of folds()) e.open = old.get(key)?.open ?? e.open;
	for (const e of kept) main.querySelector(`[data-keep="${e.dataset.keep}"]`)?.replaceWith(e);
	scrolling().forEach((e, i) => scrolled[i] && ([e.scrollLeft, e.scrollTop] = scrolled[i]));
}

function disconnect() {
	clearTimeout(again);
	stream?.close();
}

// Browsers neither notice a silent stream, nor reconnect after a response that is not a stream.
function reconnect(failed) {
	disconnect();
	failures++;
	if (failed) diagnose();
	if (!heard) polling = !polling; // a proxy or middleware may hold back a response until it ends
	again = setTimeout(connect, signedOut || (polling && !failed) ? pollMs : 1000);
}

// An EventSource hides the status of its response.
async function diagnose() {
	const address = new URL(location.href);
	address.searchParams.set("live", "once");
	const response = await fetch(address, { redirect: "manual", signal: AbortSignal.timeout(pollMs) }).catch(() => {});
	response?.body?.cancel();
	if (failures === 0) return; // the stream is back
	signedOut = response?.status === 401 || response?.type === "opaqueredirect"; // a proxy redirects to its own form
	if (signedOut) return refresh();
	report("Not updating: the server does not answer.");
	if (failures <= 2 || nodes.length === 0) return;
	// The page moves only to a node that answers, because it could not return from the browser's error page.
	const node = nodes[failures % nodes.length], probe = new Image();
	probe.onload = () => failures > 0 && !busy() && location.replace(node + document.body.dataset.page);
	probe.src = `${node}assets/icon.svg?${Date.now()}`;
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
		signedOut = false;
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
