// The theme's search takes a leading dash for "without this word", so it would never find a flag.
const query = document.querySelector("[data-md-component=search-query]");
query.addEventListener("input", () => {
  const withoutDashes = query.value.replace(/(^|\s)-+(?=\w)/g, "$1");
  if (withoutDashes !== query.value) query.value = withoutDashes;
});
