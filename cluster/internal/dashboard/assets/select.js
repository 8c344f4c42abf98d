// Selects all rows of the jobs table at once, and counts the selected ones.
"use strict";
document.addEventListener("change", (event) => {
	if (!event.target.matches(".pick input")) return;
	const rows = [...document.querySelectorAll("td.pick input")];
	const all = document.getElementById("all");
	if (event.target === all) {
		for (const row of rows) row.checked = all.checked;
	}
	const count = rows.filter((row) => row.checked).length;
	all.checked = count === rows.length;
	all.indeterminate = count > 0 && count < rows.length;
	const label = document.getElementById("selected");
	if (label) label.textContent = count ? `${count} selected:` : "Selected jobs:";
});
