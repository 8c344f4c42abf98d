// Closes the box of a question with Escape, or with its button that declines. Without this script
// that button reloads the page. It also ignores a second click on a form that is being sent, and keeps
// the ID of a form in the browser's history.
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
	let sentAt = -Infinity;
	addEventListener("pageshow", () => {
		sentAt = -Infinity;
		// Back may fetch a form again and restore what was typed. It must keep its ID, or it would act twice.
		const id = document.querySelector("input[name=page]");
		if (!id) return;
		const isReturn = performance.getEntriesByType("navigation")[0]?.type === "back_forward";
		if (isReturn && history.state?.page) id.value = history.state.page;
		else history.replaceState({ page: id.value }, "");
	});
	addEventListener("submit", (event) => {
		if (event.target.getAttribute("method") !== "post") return;
		if (event.timeStamp - sentAt < 3000) event.preventDefault();
		else sentAt = event.timeStamp;
	});
	addEventListener("keydown", (event) => {
		if (event.key !== "Escape") return;
		dismiss(event, event.target.closest(".ask[open]") ?? document.querySelector(".ask[open]"));
	}, true);
}
