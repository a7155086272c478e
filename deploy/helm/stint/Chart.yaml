apiVersion: v2
name: stint
description: A distributed rate limiter, with an HTTP API or as Envoy's rate limit service
version: 0.1.0
