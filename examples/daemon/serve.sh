# Runs a daemon whose gossip is encrypted, and whose HTTP API is protected by TLS and tokens.
# Copy the three files from secrets.sh to each host, together with a TLS certificate and its key.
# Then run this on every host, with your hosts' addresses after --join.
#
# The label prod names the cluster. To let a Go service join it, set STINT_LABEL=prod and the same
# key file in the service's environment.

exec stint serve --name "$(hostname)" --label prod --limit api=100/min --state stint.state \
  --gossip :7946 --join 10.0.0.1:7946,10.0.0.2:7946,10.0.0.3:7946 --key-file stint.keys \
  --http :8443 --tls-cert tls.crt --tls-key tls.key \
  --api-token-file api.token --admin-token-file admin.token
