"""The redis-py tests that kvcluster's clients are expected to fail."""

NOTE = """\
These are the command, pipeline, lock and scripting tests of redis-py, with `kvcluster.Client` and
`kvcluster.asyncio.Client` in place of its clients. The baseline is plain redis-py against
a cluster."""

# Maps test name patterns to explanations. Any other failure makes `./dev compat` fail.
REASONS = {
    "test_acl_log": (
        "The user has only `+get +set +select`. Exactly-once writes also need `+kv.once`, which is "
        "part of `+@write`. Grant it, or pass `exactly_once=False`."
    ),
    **dict.fromkeys(
        ("test_cluster_*", "test_readonly"),
        "The test replaces `client.connection` with a mock of a plain connection. The clients need "
        "their own connection class, which implements failover.",
    ),
    "test_eval_msgpack_pipeline_error_in_lua": (
        "The test requires the exact type `ResponseError`. The clients raise its subclass "
        "`CommandError`, which carries the outcome."
    ),
    "test_info_with_non_utf8_errorstat": (
        "`INFO errorstats` counts the error of an exactly-once script as `SCRIPTFAILED`, the code "
        "that carries its outcome. The clients raise the script's own error."
    ),
    "test_slowlog_get": (
        "The test patches `parse_response`. The clients do not call that method, because the retry "
        "policy must see a reply first. Use `set_response_callback` instead."
    ),
}
