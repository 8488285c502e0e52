"""The Lua programs that script_comparison.py generates, by library and function.

They cover the functions that cpp/script implements or wraps, and omit the differences that
docs/reference/differences.md lists.
"""

from __future__ import annotations

from random import Random

from tests.campaigns.compatibility.script_values import (
    Generator,
    any_double,
    arguments,
    count,
    filled,
    not_a_number,
    number,
    one_of,
    quoted,
    scalar,
    several,
    small,
    text,
    text_of,
    value,
    words,
)

_odd_count = one_of(not_a_number, count)


def _calls(library: str, names: str, *usual: Generator) -> dict[str, Generator]:
    prefix = f"{library}." if library else ""
    return {name: filled(f"return {prefix}{name}($)", arguments(*usual)) for name in names.split()}


def _fields(library: str, *omitted: str) -> dict[str, Generator]:
    """Lists the fields of a library, except the given ones."""
    removals = "".join(f"t.{name} = nil " for name in omitted)
    return {
        "fields": one_of(
            f"local t = {{}} for k, v in pairs({library}) do t[k] = v end {removals}return t"
        )
    }


# --- struct and cmsgpack ---

_format = text_of(
    *"bBhHlLTiIfdxsc<>! ",
    *("i0", "i1", "I2", "i3", "I7", "i8", "i9", "I16", "i32", "i33", "c0", "Bc0", "c3", "!2", "!4"),
    *("!3", "=", "z", "7", "\0", "dc0", "c99999999999"),
    most=3,
)
_bytes = text_of(*"\0\0\1\2\x7f\x80\xffa1", "\0" * 8, "\xff" * 8, "\1\2\3\4\5\6\7", most=12)
_message = text_of(
    *map(chr, [0, 1, 2, 0x7F, 0x80, 0x81, 0x82, 0x90, 0x91, 0x93, 0xA0, 0xA1, *range(0xC0, 0xE1)]),
    *("\x81\xa3nan\1", "\0\1", "\0\0\0\1", "\xff" * 8, "\xcf" + "\xfe" * 8, "\1" * 4, "\1a"),
    most=4,
)
_packed = one_of(_message, filled("cmsgpack.pack($)", several(value)))

# --- cjson ---

_json_token = text_of(
    *'[]{},:" \t\v\f\0-+.e01',
    *("true", "false", "null", "nan", "NaN", "inf", "Infinity", "0x1F", "1e400", "1.5", '"a"'),
    most=3,
)
_json_string = filled(
    "'\"' .. $ .. '\"'",
    text_of(*"a\\\0\n\xff/", "\\n", "\\u", "00e4", "\\u0000", "\\ud83d", "\\ude00", "-123", most=4),
)
_json_item = one_of(_json_token, _json_string, filled("tostring($)", number))
_json = one_of(
    _json_item,
    _json_item,
    filled("'[' .. $ .. ',null,[' .. $ .. ']]'", _json_item, _json_item),
    filled("'{' .. $ .. ':' .. $ .. '}'", _json_string, _json_item),
    filled("cjson.encode($)", value),
)
_mode = one_of("true", "false", words("on", "off", "null", "ON", "on\0"))
_SETTINGS = {
    **dict.fromkeys(
        ["decode_invalid_numbers", "encode_invalid_numbers", "encode_keep_buffer"], (_mode,)
    ),
    **dict.fromkeys(["decode_max_depth", "encode_max_depth", "encode_number_precision"], (count,)),
    "encode_sparse_array": (_mode, count, count),
}
_setting = one_of(*(filled(f"{name}($)", arguments(*usual)) for name, usual in _SETTINGS.items()))
_conversion = one_of(filled("encode($)", value), filled("decode($)", _json))

# --- string and table ---

_subject = text_of(*"aaabbcA1 ()\0.]^\xe4", most=10)
_pattern = text_of(
    *"aab.*+-?^$()[]%\0",
    *("%a", "%d", "%S", "%w+", "%z", "%p", "%.", "[ab]", "[^a]", "[a-c]", "[%a-]", "[]]", "[\0]"),
    *("(a)", "(.-)", "(%a*)", "()", "%1", "%2", "%0", "%b()", "%b", "%f[%w]", "%f[%z]", "%f"),
    most=4,
)
_replacement = one_of(
    text_of("x", "%0", "%1", "%2", "%%", "%", "\0", most=3),
    filled("{a = $, [1] = 'first'}", scalar),
    filled("function(...) return $ end", one_of(scalar, "...", "select('#', ...)", "{}")),
)
_list = one_of(
    "{}",
    filled("{$}", several(small, 8)),
    filled("{$}", several(text, 8)),
    filled("{$}", several(one_of(small, "nil", "false"), 6)),
)
_callback = one_of(
    "function(a, b) return a > b end",
    "function(a, b) if b == 2 then return a, b end end",
    *("function() return true end", "rawequal", "math.max", "error", "nil"),
)


def _on_list(name: str, *usual: Generator) -> dict[str, Generator]:
    """Also returns the table, which the function may have changed."""
    rest = arguments(*usual, odd=_odd_count)

    def generate(rng: Random) -> str:
        call = ", ".join(filter(None, ["t", rest(rng)]))
        table = one_of(*[_list] * 9, not_a_number)(rng)
        return f"local t = {table} return t, table.{name}({call})"

    return {name: generate}


# --- Lua's global functions ---

_thrown = one_of(value, filled("{err = $}", scalar), "setmetatable({}, {__index = {err = 'a'}})")
_body = one_of(
    "function(...) return ... end",
    "function(...) return coroutine.yield(...) end",
    filled("function() error($, 0) end", _thrown),
)
_source = words(
    "return 1, ...", "return", "", "return +", "return 'a\0b'", "#!x\nreturn 1", "\33Lua"
)
_reader = filled(
    "(function(t) return function() return table.remove(t, 1) end end){$}",
    several(one_of(_source, "' '", "1", "false")),
)
_LOADED = "local f, problem = {}($) return type(problem), f and f(2)"
_gc_option = words("collect", "count", "step", "stop", "restart", "setpause", "setstepmul", "x")

# --- the redis table and replies ---

_message_text = text_of("ERR", "MY", "a", " ", " ", "-", "\r", "\n", "\0")
_FIXTURE = (
    "redis.call('del', 's', 'h', 'l', 'z', 'e') redis.call('set', 's', 'a') "
    "redis.call('hset', 'h', 'f', 1) redis.call('rpush', 'l', 1, 2) "
    "redis.call('zadd', 'z', 1.5, 'a', 'inf', 'b') redis.call('sadd', 'e', 'a') "
)
_COMMANDS = (
    "get s, get none, set s b, set s b nx, incr s, lpop s, hgetall h, hgetall none, smembers e, "
    "lrange l 0 -1, lpop none 2, blpop none 1, zscore z a, zscore z b, zrange z 0 -1 withscores, "
    "zpopmin z, zpopmin z 2, zrank z a withscore, zmscore z a none, hrandfield h 1 withvalues, "
    "hincrbyfloat h f 0.25, type s, exists s, sismember e a, echo a, get, nosuch, multi"
)
_command = one_of(
    *(", ".join(map(quoted, command.split())) for command in _COMMANDS.split(", ")),
    filled("'mget', $", several(words("s", "none"), 9)),
)
_protocol = one_of("", "redis.setresp(3) ")
# The wording of an error may differ, but not its code.
_WITH_CODE = "if type(r) == 'table' and r.err then r.err = r.err:match('%S*') end return r"


def _reply(rng: Random, depth: int = 2) -> str:
    if depth == 0:
        return scalar(rng)

    def item(rng: Random) -> str:
        return _reply(rng, depth - 1)

    content = one_of(_message_text, _message_text, not_a_number, small)
    field = one_of(
        item,
        filled("$ = $", one_of("err", "ok", "big_number"), content),
        filled("double = $", one_of(small, "1.5", "1/0", "-1/0", "0/0", not_a_number)),
        filled("$ = $", one_of("map", "set", "verbatim_string"), not_a_number),
        filled("$ = {[$] = $}", one_of("map", "set"), one_of(small, text, "true", "1.5"), item),
        filled("verbatim_string = {format = $, string = $}", one_of("'txt'", "nil", "1"), content),
    )
    return one_of(scalar, not_a_number, *[filled("{$}", several(field, 3))] * 3)(rng)


# Programs whose Lua values are compared.
LIBRARIES: dict[str, dict[str, Generator]] = {
    "bit": {
        **_fields("bit"),
        **_calls("bit", "tobit bnot bswap", number),
        **_calls("bit", "band bor bxor", number, number, number),
        **_calls("bit", "lshift rshift arshift rol ror tohex", number, one_of(small, number)),
    },
    "struct": {
        **_fields("struct"),
        **_calls("struct", "pack", _format, *[one_of(number, number, number, text)] * 3),
        **_calls("struct", "unpack", _format, _bytes, one_of("1", "nil", count)),
        **_calls("struct", "size", _format),
    },
    "cmsgpack": {
        **_fields("cmsgpack", "_COPYRIGHT", "_DESCRIPTION"),
        **_calls("cmsgpack", "pack", value, value),
        **_calls("cmsgpack", "unpack", _packed),
        **_calls("cmsgpack", "unpack_one", _packed, count),
        **_calls("cmsgpack", "unpack_limit", _packed, count, count),
    },
    "cjson": {
        **_fields("cjson"),
        **_calls("cjson", "encode", value),
        **_calls("cjson", "decode", _json),
        "settings": filled("return {cjson.$}, cjson.$", _setting, _conversion),
        "new": filled(
            "local own = cjson.new() return own, {own.$}, $.$",
            *(_setting, one_of("own", "cjson", "own.new()"), _conversion),
        ),
    },
    "string": {
        **_fields("string"),
        **_calls("string", "find", _subject, _pattern, count, one_of("nil", "false", "true")),
        **_calls("string", "match", _subject, _pattern, count),
        **_calls("string", "gsub", _subject, _pattern, _replacement, one_of("nil", count)),
        "gmatch": filled(
            "local t = {} for a, b in string.$($) do t[#t + 1] = {a, b} end return t",
            *(one_of("gmatch", "gfind"), arguments(_subject, _pattern)),
        ),
        "rep": filled("return string.rep($)", arguments(text, count, odd=_odd_count)),
    },
    "table": {
        **_fields("table"),
        **_on_list("insert", count, count),
        **_on_list("remove", count),
        **_on_list("sort", _callback),
        **_on_list("foreach", _callback),
        **_on_list("foreachi", _callback),
    },
    "base": {
        **_fields(
            "_G", "_G", "KEYS", "ARGV", "server", "__redis__err__handler", "redis", "cmsgpack"
        ),
        **_calls("", "unpack", _list, count, one_of(count, number)),
        **_calls("", "next rawget", _list, small),
        **_calls("", "rawset", _list, small, scalar),
        **_calls("", "setmetatable", _list, _list),
        **_calls("", "pairs", _list),
        "pcall": filled("return pcall($, $)", _body, several(scalar)),
        "loadstring": filled(_LOADED.format("loadstring"), arguments(_source, text)),
        "load": filled(_LOADED.format("load"), arguments(_reader, text)),
        "collectgarbage": filled(
            "local t = {$} local r = collectgarbage(unpack(t, 1, 2)) "
            "return (t[1] == 'count' or t[1] == 'step') and type(r) or r",
            arguments(_gc_option, small, odd=_odd_count),
        ),
        "coroutine.resume": filled(
            "local c = coroutine.create($) local first = {coroutine.resume(c, $)} "
            "return first, coroutine.status(c), (coroutine.resume($))",
            *(_body, several(scalar), arguments(one_of("c"), scalar)),
        ),
        "coroutine.wrap": filled(
            "local f = coroutine.wrap($) return {f($)}, $",
            *(arguments(_body), several(scalar), one_of("1", "f(1, nil)")),
        ),
        "math.random": filled(
            "math.randomseed($) return math.random($)",
            *(arguments(number), arguments(one_of(small, number), number)),
        ),
    },
    "redis": {
        **_fields("redis", "REDIS_VERSION", "REDIS_VERSION_NUM"),
        **_calls("redis", "sha1hex", scalar),
        "error_reply": filled("return redis.error_reply($)", arguments(_message_text)),
        **_calls("redis", "status_reply", _message_text),
        **_calls("redis", "log", count, text),
        **_calls("redis", "setresp set_repl replicate_commands breakpoint debug", count),
        "acl_check_cmd": filled("return redis.acl_check_cmd($)", one_of(_command, not_a_number)),
        "arguments": filled(
            f"local r = redis.$($) {_WITH_CODE}",
            *(one_of("call", "pcall"), arguments(words("echo"), one_of(number, scalar))),
        ),
        "numbers": filled("return redis.call('echo', $)", any_double),
        "results": filled(
            f"{_FIXTURE}$local r = redis.$($) {_WITH_CODE}",
            _protocol,
            one_of("call", "pcall"),
            _command,
        ),
    },
}

# Programs whose replies are compared.
REPLIES: dict[str, Generator] = {
    "values": filled("$return $", _protocol, _reply),
    "commands": filled(f"{_FIXTURE}$local r = redis.pcall($) {_WITH_CODE}", _protocol, _command),
    "errors": filled("error($)", one_of(scalar, filled("{err = $}", one_of("'MY fault'", scalar)))),
}
