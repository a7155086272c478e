# yaml-language-server: $schema=../schema.json
#
# Rules of stint: which limits there are, and which requests stand under them.
# Check a file with `stint check-config FILE`; docs/rules.md has every word.

# Limits with names. A rate is EVENTS/PERIOD, and all of it stands in one text:
# 20/s burst=50, 5/10m algorithm=sliding-log, 1000/day calendar=day zone=Europe/Paris.
# `blocked` refuses everything and `unlimited` nothing.
limits:
  api: 600/min burst=100
  search:
    limit: 10/s burst=50
    overrides:              # callers with a rate of their own
      acme: 100/s burst=200
      "192.0.2.10": unlimited
  login: 5/min algorithm=sliding-log
  uploads:
    limit: 100/h mode=local
    dry_run: true           # counted and never refused: try a limit before it bites

# What a caller may do in all, over all routes. The limits of a tier are called free, free.2,
# free.3 and so on, unless name= says otherwise.
tiers:
  free: [60/min burst=20, 1000/day]
  pro: [api]
default_tier: free

# Who a caller is: the first of these that a request has, and its address if it has none. What
# checks the keys must stand in front: until then anybody can say that he is acme, or monitoring.
caller: [header X-Api-Key, address]
callers:
  acme: pro
  "192.0.2.10": pro

# Proxies whose X-Forwarded-For is believed, and tier_header, if there is one.
trusted_proxies: [127.0.0.0/8, "::1", 10.0.0.0/8]

# Never limited, and always refused. Of networks the smallest that an address is in decides.
allow: [10.20.0.0/16, monitoring]
block: [198.51.100.0/24, "2001:db8:bad::/48"]

# Patterns as those of net/http: METHOD HOST/PATH, of which the most special one counts.
# `tier` stands for the limits of the caller's tier.
routes:
  GET /healthz: []                  # no limit at all
  POST /api/search:
    limits: [tier, search]
    cost: 5
  POST /login:
    limits: [login]
    key: [address, route]           # not by caller, who may claim to be anyone
  POST /uploads/{file...}: [tier, uploads]
  GET /export: 1/10s                # a limit of this route alone
  default: [tier]
