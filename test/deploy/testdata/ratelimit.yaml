command: ratelimit
ratelimit:
  rules:
    edge: |
      domain: edge
      descriptors:
        - key: user
          rate_limit: {limit: 9001/24h}
