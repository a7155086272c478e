# Counts one request for the key in the first argument, and prints the headers for your own response.
# Start the daemon first, with: stint serve --limit api=100/min
#
# The daemon answers a denial with status 429. On any other failure, take raises an error, and your code
# must decide whether to allow the request.

import json, math, os, sys, urllib.error, urllib.request
from typing import Any

def take(limit: str, key: str) -> dict[str, Any]:
    body = json.dumps({"limit": limit, "key": key}).encode()
    auth = {"Authorization": "Bearer " + os.environ.get("STINT_API_TOKEN", "")}
    request = urllib.request.Request("http://127.0.0.1:8080/v1/take", body, auth)
    try:
        return json.load(urllib.request.urlopen(request, timeout=1))
    except urllib.error.HTTPError as e:
        if e.code != 429:
            raise
        return json.load(e)

d = take("api", sys.argv[1])
print("X-RateLimit-Remaining:", d["remaining"])
if not d["ok"] and d["retry_after"] > 0:  # -1 if waiting cannot help
    print("Retry-After:", math.ceil(d["retry_after"]))
