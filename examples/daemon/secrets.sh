# Creates the cluster key and the two tokens for serve.sh. Run it once.
# The API token lets a program count requests, and the admin token also lets it reset and ban callers.

stint keygen --out stint.keys
(umask 077; openssl rand -hex 32 > api.token; openssl rand -hex 32 > admin.token)
