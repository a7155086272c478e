# A cluster key file passed by mistake. Errors must not quote its contents.
key 302d4569fe9bb0be372737d8de40337dbd1cf36bae18f5ae8a063ca317a1aa6b
seed e616fc0637ba045f2e6665974f3c7994
