#!/bin/sh
# Starts the proxy. The Secret of a release whose CA dates from version 0.7.0 has no certificate.
tls=/etc/kvcluster/tls
if [ -e "$tls/tls.crt" ]; then
  set -- "$@" --tls-cert-file="$tls/tls.crt" --tls-key-file="$tls/tls.key" --tls-ca-file="$tls/ca.crt"
fi
exec kvcluster proxy "$@"
