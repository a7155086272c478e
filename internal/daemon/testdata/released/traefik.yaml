# The manual's configuration in release 0.13.0. Do not copy it, because it can bypass a site's login.
http:
  routers:
    app: {rule: "PathPrefix(`/`)", middlewares: [strip, add-token, stint, remove-token], service: app}
  middlewares:
    strip: # load balancers pass these on from clients
      headers:
        customRequestHeaders: {X-Tier: "", X-Forwarded-Method: "", X-Forwarded-Uri: "", X-Forwarded-Host: ""}
    add-token:
      headers: {customRequestHeaders: {Stint-Token: '{{ env "STINT_API_TOKEN" }}'}}
    remove-token:
      headers: {customRequestHeaders: {Stint-Token: ""}}
    stint:
      forwardAuth:
        address: http://127.0.0.1:8080/v1/auth
        trustForwardHeader: true # safe only after strip
  services:
    app: {loadBalancer: {servers: [{url: "http://127.0.0.1:3000"}]}}
