// Closes the box of a question with Escape, or with its button that declines. Without this script
// that button reloads the page.
"use strict";
{
	const dismiss = (event, box) => {
		if (!box) return;
		event.preventDefault();
		event.stopPropagation(); // job.js would follow the link, or clear its selection
		box.open = false;
		box.querySelector("summary").focus();
	};
	addEventListener("click", (event) => dismiss(event, event.target.closest("[data-dismiss]")?.closest(".ask")), true);
	addEventListener("keydown", (event) => {
		if (event.key !== "Escape") return;
		dismiss(event, event.target.closest(".ask[open]") ?? document.querySelector(".ask[open]"));
	}, true);
}
