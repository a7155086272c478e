# Free callers have 5 requests a minute, those of pro 50, and 1,000 a day; a search counts as
# three.
tiers:
  free: [5/min]
  pro: [50/min, 1000/day]
default_tier: free

caller: [header X-Api-Key, address]
callers:
  key-of-acme: pro

routes:
  GET /search:
    limits: [tier]
    cost: 3
  default: [tier]
