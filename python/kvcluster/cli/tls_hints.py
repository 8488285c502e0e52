"""Advice for TLS errors."""

import re

_TLS_HINTS = {
    "requires TLS": "Set --cacert or KVCLUSTER_CACERT to the cluster's CA certificate.",
    "certificate verify failed(?!: certificate has expired)": (
        "Check --cacert, and that the certificate lists this host name."
    ),
    "certificate has expired|ALERT_CERTIFICATE_EXPIRED": (
        "Renew the certificate, such as with `kvcluster init --renew`, and replace its files."
    ),
    "ALERT_CERTIFICATE_REQUIRED": "The server needs a client certificate. Use --cert and --key.",
    "ALERT_UNKNOWN_CA": "The server does not trust the CA of the client certificate.",
}


def tls_hints(error: str) -> list[str]:
    """Returns advice for the TLS problems that an error message mentions."""
    return [hint for symptom, hint in _TLS_HINTS.items() if re.search(symptom, error)]
