limits:
  api: 100/s burst=200
routes:
  default: [api]
