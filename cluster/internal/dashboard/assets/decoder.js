// Decodes application-encoded values by calling the user's decoder service.
"use strict";
{
	const address = document.body.dataset.decoder;
	const known = new Map(); // what is stored, and its text

	async function ask(stored) {
		try {
			const answer = await fetch(address, { method: "POST", credentials: "include", headers: { "Content-Type": "application/json" }, body: stored });
			const text = await answer.text();
			return answer.ok ? text : `${stored}\n\nDecoder error: ${text}`;
		} catch {
			return `${stored}\n\nThe decoder at ${address} is unreachable, or does not allow requests from this page.`;
		}
	}

	function decode() {
		for (const e of document.querySelectorAll("main [data-value]")) {
			const stored = e.textContent;
			if (!stored.includes('{"$encoded":') || e.dataset.value === "decoded") continue;
			e.dataset.value = "decoded";
			if (!known.has(stored)) known.set(stored, ask(stored));
			known.get(stored).then((text) => { e.textContent = text; });
		}
	}

	if (address) {
		new MutationObserver(decode).observe(document.querySelector("main"), { childList: true, subtree: true });
		decode();
	}
}
