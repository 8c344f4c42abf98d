// Makes the job page feel like one view: it follows links within the job without a reload, and
// pans and zooms the graph. Without this script, the links load pages and the graph scrolls.
"use strict";
{
	const main = document.querySelector("main"), root = document.documentElement;
	const job = new URL(location.href).searchParams.get("id");
	let chosenScale; // undefined until the user zooms
	let loading;

	// patch makes an element's children equal to another's. Unlike replacing them, this keeps the
	// scroll positions, the focus, selected text, and a click that is in progress.
	function patch(old, fresh) {
		const was = [...old.childNodes], now = [...fresh.childNodes];
		now.forEach((node, i) => {
			const kept = was[i];
			if (!kept) old.append(node);
			else if (kept.nodeName !== node.nodeName || kept.dataset?.key !== node.dataset?.key || kept.dataset?.value === "decoded") kept.replaceWith(node);
			else if (kept.isEqualNode(node)) return;
			else if (node.nodeType !== Node.ELEMENT_NODE) kept.nodeValue = node.nodeValue;
			else if (kept.matches(".ask")) kept.replaceWith(node); // its fields would keep their values
			else patchElement(kept, node);
		});
		for (const node of was.slice(now.length)) node.remove();
	}

	function patchElement(old, fresh) {
		for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
			const value = fresh.getAttribute(name);
			if (name === "open" && old.matches(".json details") || old.getAttribute(name) === value) continue;
			if (value === null) old.removeAttribute(name);
			else old.setAttribute(name, value);
		}
		patch(old, fresh);
	}

	function apply(fresh) {
		patch(main, fresh);
		resize();
	}

	const graph = () => main.querySelector(".graph");
	const view = () => main.querySelector(".view");
	const scale = () => graph().getBoundingClientRect().width / graph().viewBox.baseVal.width;

	function fittedScale() {
		const { width, height } = graph().viewBox.baseVal;
		return Math.min(1, (view().offsetWidth - 2) / width, (parseFloat(getComputedStyle(view()).maxHeight) - 2) / height);
	}

	function resize() {
		if (!graph()) return;
		root.style.setProperty("--graph-width", `${Math.floor(graph().viewBox.baseVal.width * (chosenScale ?? fittedScale()))}px`);
	}

	// zoom scales the graph around a point of the window, by default the middle of the view.
	function zoom(to, x, y) {
		const frame = view().getBoundingClientRect(), before = graph().getBoundingClientRect();
		[x, y] = [x ?? frame.left + frame.width / 2, y ?? frame.top + frame.height / 2];
		chosenScale = Math.min(2, Math.max(0.02, to));
		resize();
		const after = graph().getBoundingClientRect(), factor = after.width / before.width;
		view().scrollBy(after.left + (x - before.left) * factor - x, after.top + (y - before.top) * factor - y);
	}

	function zoomToFit() {
		zoom(Math.abs(scale() - fittedScale()) > 0.01 ? fittedScale() : 1);
	}

	// reveal scrolls the view to the first element that matches one of the selectors, unless it is in sight.
	function reveal(...selectors) {
		const target = selectors.map((s) => view()?.querySelector(s)).find(Boolean);
		if (!target) return;
		const frame = view().getBoundingClientRect(), box = target.getBoundingClientRect();
		const offset = (from, to, start, end) => from >= start && to <= end ? 0 : from - start - Math.max(20, (end - start - (to - from)) / 2);
		view().scrollBy(graph() ? offset(box.left, box.right, frame.left, frame.right) : 0, offset(box.top, box.bottom, frame.top, frame.bottom));
	}

	const selected = [".cell.selected", ".node.selected:not(.open) > a", "tr.selected"];
	const active = ["failed", "retrying", "running", "waiting", "queued"].flatMap((look) => [`.cell.${look}`, `.node.${look}:not(.open)`]);

	// go shows another address of this job. how is pushState or replaceState, or undefined if the
	// address has already changed.
	async function go(address, how) {
		loading?.abort();
		const { signal } = (loading = new AbortController());
		document.dispatchEvent(new Event("leaving"));
		try {
			const answer = await fetch(address, { signal });
			const page = new DOMParser().parseFromString(await answer.text(), "text/html");
			if (!page.querySelector(".explorer")) throw new Error("the job is gone, or the user must sign in");
			how?.call(history, null, "", address);
			document.body.dataset.page = page.body.dataset.page;
			const before = main.querySelector(".selection")?.dataset.key;
			apply(page.querySelector("main"));
			const selection = main.querySelector(".selection");
			if (selection && selection.dataset.key !== before) {
				const hidden = selection.getBoundingClientRect().top + Math.min(selection.offsetHeight, 260) - innerHeight;
				if (hidden > 0 || selection.getBoundingClientRect().bottom < 260) scrollBy({ top: hidden, behavior: "smooth" });
			}
			document.dispatchEvent(new Event("arrived"));
			return true;
		} catch {
			if (!signal.aborted) location.assign(address);
			return false;
		}
	}

	let drag;
	main.addEventListener("pointerdown", (event) => {
		drag = event.pointerType === "mouse" && event.button === 0 && event.target.closest(".graph") ? { x: event.clientX, y: event.clientY } : undefined;
	});
	addEventListener("pointermove", (event) => {
		if (!drag || event.buttons !== 1 || !drag.moved && Math.hypot(event.clientX - drag.x, event.clientY - drag.y) < 5) return;
		root.classList.add("panning");
		view().scrollBy(drag.x - event.clientX, drag.y - event.clientY);
		drag = { x: event.clientX, y: event.clientY, moved: true };
	});
	addEventListener("pointerup", () => {
		root.classList.remove("panning");
		setTimeout(() => { drag = undefined; }); // after the click that ends a drag
	});
	main.addEventListener("dragstart", (event) => drag && event.preventDefault());
	main.addEventListener("wheel", (event) => {
		if (!event.ctrlKey || !graph() || !event.target.closest(".canvas")) return; // a pinch on a touchpad also sets ctrlKey
		event.preventDefault();
		zoom(scale() * Math.exp(-Math.max(-25, Math.min(25, event.deltaY)) / 100), event.clientX, event.clientY);
	}, { passive: false });

	main.addEventListener("click", async (event) => {
		if (drag?.moved) return event.preventDefault();
		const zooming = event.target.dataset.zoom;
		if (zooming === "fit") return zoomToFit();
		if (zooming) return zoom(scale() * (zooming === "in" ? 1.3 : 1 / 1.3));
		const link = event.target.closest("a") ?? event.target.closest(".view tbody tr")?.querySelector("a:not(.toggle)");
		if (!link || event.ctrlKey || event.metaKey || event.shiftKey || !link.contains(event.target) && String(getSelection())) return;
		const to = new URL(link.getAttribute("href"), location.href);
		if (to.pathname !== location.pathname || to.searchParams.get("id") !== job) return;
		event.preventDefault();
		const toggled = link.matches(".toggle") && `.toggle[data-node="${link.dataset.node}"]`;
		const before = link.getBoundingClientRect();
		if (!await go(to, history.pushState)) return;
		const toggle = toggled && view().querySelector(toggled);
		if (!toggle) return reveal(...selected);
		toggle.focus({ preventScroll: true });
		if (graph()) reveal(`.node:has(> ${toggled}) > a`);
		else view().scrollBy(0, toggle.getBoundingClientRect().top - before.top);
	});
	addEventListener("keydown", (event) => event.key === "Escape" && !event.target.closest("form") && document.getElementById("deselect")?.click());
	addEventListener("popstate", () => go(location.href));
	addEventListener("resize", resize);
	document.addEventListener("update", (event) => { // from live.js
		const fresh = document.createElement("template");
		fresh.innerHTML = event.detail;
		apply(fresh.content);
		event.preventDefault();
	});

	root.classList.add("scripted");
	resize();
	reveal(...selected, ...graph() ? active : []);
	const here = new URL(location.href);
	if (matchMedia("(max-width: 760px)").matches && !here.searchParams.has("flow") && view()) {
		here.searchParams.set("flow", "down");
		addEventListener("DOMContentLoaded", async () => await go(here, history.replaceState) && reveal(...selected, ...graph() ? active : [])); // after live.js
	}
}
