// Counts one request for the key in the first argument, and prints the headers for your own response.
// Start the daemon first, with: stint serve --limit api=100/min
//
// The daemon answers a denial with status 429. On any other failure, take throws an error, and your code
// must decide whether to allow the request.

/**
 * @param {string} limit
 * @param {string} key
 * @returns {Promise<{ok: boolean, remaining: number, retry_after: number}>}
 */
async function take(limit, key) {
  const response = await fetch("http://127.0.0.1:8080/v1/take", {
    method: "POST",
    headers: { Authorization: `Bearer ${process.env.STINT_API_TOKEN ?? ""}` },
    body: JSON.stringify({ limit, key }),
    signal: AbortSignal.timeout(1000),
  });
  if (!response.ok && response.status !== 429) throw new Error(await response.text());
  return response.json();
}

const d = await take("api", process.argv[2] ?? "");
console.log(`X-RateLimit-Remaining: ${d.remaining}`);
if (!d.ok && d.retry_after > 0) console.log(`Retry-After: ${Math.ceil(d.retry_after)}`);
