# The free tier allows 5 requests per minute. The pro tier allows 50 per minute and 1,000 per
# day. A search counts as three requests.
tiers:
  free: [5/min]
  pro: [50/min, 1000/day]
default_tier: free

trusted_proxies: [] # clients connect directly
caller: [secret X-Api-Key, address]
callers:
  key-of-acme: pro

routes:
  GET /search:
    limits: [tier]
    cost: 3
  default: [tier]
