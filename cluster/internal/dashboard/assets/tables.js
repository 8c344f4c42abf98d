// Turns the rows of a table that does not fit into cards. Without this script the table scrolls.
"use strict";
{
	const fit = ({ detail: top = scrollY }) => {
		for (const box of document.querySelectorAll(".scroll:has(thead):not(:has(.jobs))")) {
			box.classList.remove("cards");
			if (box.scrollWidth <= box.clientWidth) continue;
			const heads = [...box.querySelectorAll("th")].map((th) => th.querySelector(".hidden") ? "" : th.textContent.trim());
			for (const cell of box.querySelectorAll("td")) cell.dataset.label = heads[cell.cellIndex];
			box.classList.add("cards");
		}
		if (scrollY !== top) scrollTo(scrollX, top); // the page was shorter while it was measured
	};
	addEventListener("resize", fit);
	for (const event of ["updated", "arrived"]) document.addEventListener(event, fit);
	fit({});
}
