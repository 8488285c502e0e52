"""The format of a password or a peer secret, as in cpp/base/secret_text.hpp."""

import re

_SPACES = " \t\v\f\u00a0\u200b\u3000"
_PREFIX = "also:"


def parse_secrets(text: str) -> list[str]:
    """Returns the secret, and that of a second line `also:SECRET`.

    Raises:
        ValueError: The text has another form. The message never quotes it.
    """
    if re.search("[\0\udc80-\udcff]", text):
        raise ValueError("the file has a NUL byte, or is not UTF-8 text. Save it as UTF-8")
    first, *rest = (line.removeprefix("\ufeff") for line in re.split("[\r\n]", text))
    rest = [line for line in rest if line.strip(_SPACES)]
    if not first.strip(_SPACES):
        raise ValueError("the first line is empty, but must contain the secret")
    if first.startswith(_PREFIX):
        raise ValueError(
            "the first line starts with 'also:', the prefix of a second secret. Remove the prefix"
        )
    if rest and not rest[0].startswith(_PREFIX):
        raise ValueError(
            "there is a second line, as after a label or in wrapped output. Keep only the line "
            "that is the secret. For a rotation, start the second line with 'also:'"
        )
    if len(rest) > 1:
        raise ValueError(
            "there is a third line. Keep each secret on one line, and remove any notes"
        )
    secrets = [first, *(line.removeprefix(_PREFIX).removeprefix("\ufeff") for line in rest)]
    if not all(secrets):
        raise ValueError("no secret follows 'also:'. Add it, or remove the line")
    if any(secret != secret.strip(_SPACES) for secret in secrets):
        raise ValueError("a secret starts or ends with whitespace. Remove the whitespace")
    return secrets
