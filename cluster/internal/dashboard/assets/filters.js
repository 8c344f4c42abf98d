// Saves job filters in this browser as links, because a URL holds the whole filter.
"use strict";
{
	const box = document.getElementById("filters");
	const read = () => { try { return JSON.parse(localStorage.getItem("fanfold-filters")) ?? []; } catch { return []; } };
	const here = new URLSearchParams(location.search);
	for (const [name, value] of [...here]) if (!value || name === "after") here.delete(name);
	const now = here.toString();

	function button(text, label, press) {
		const b = document.createElement("button");
		b.type = "button";
		b.textContent = text;
		b.setAttribute("aria-label", label);
		b.addEventListener("click", () => { press(); show(); });
		return b;
	}

	// A state is named as on its tab.
	function describe([name, value]) {
		if (name === "q") return value;
		const tabs = name === "state" ? [...document.querySelectorAll(".tabs a")] : [];
		const tab = tabs.find((a) => new URL(a.href).searchParams.get("state") === value);
		return `${name} ${tab?.firstChild.textContent.trim() ?? value}`;
	}

	function show() {
		const all = read();
		const keep = (list) => localStorage.setItem("fanfold-filters", JSON.stringify(list.slice(-30)));
		box.replaceChildren(...all.map((filter) => {
			const words = [...new URLSearchParams(filter)].map(describe).join(", ");
			const link = document.createElement("a");
			link.href = "jobs?" + filter;
			link.textContent = words;
			const one = document.createElement("span");
			one.append(link, " ", button("×", "Remove the filter " + words, () => keep(read().filter((f) => f !== filter))));
			return one;
		}));
		if (now && !all.includes(now)) box.append(button("Save this filter", "Save this filter", () => keep([...read(), now])));
	}
	if (box) show();
}
