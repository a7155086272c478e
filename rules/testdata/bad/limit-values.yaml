# Zero blocks, absent and negative are errors that name the field
limits:
  zero: 0/min
  absent:
  empty: ""
  negative: -5/min
  negative_burst: 5/min burst=-1
  zero_burst: 5/min burst=0
  number: 100
  fraction: 0.5/s algorithm=fixed-window
  period: 5/fortnight
  list: [1/s]
  two_faults: -1/s mode=nowhere
  without: {dry_run: true}
  null_limit: {limit: }
  month: 5/month
  zone: 5/day calendar=day zone=Europe/Pariss
