"""The settings of Redis 5 to 8.8 and Valkey 9.1 that have no effect on a node.

Their values are checked only so far that they cannot hide another option.
"""

# These take one number or keyword.
_WORDS = """
acllog-max-len active-defrag-cycle-max active-defrag-cycle-min
active-defrag-cycle-us active-defrag-ignore-bytes active-defrag-max-scan-fields
active-defrag-threshold-lower active-defrag-threshold-upper active-expire-effort activedefrag
activerehashing always-show-logo aof-disable-auto-gc aof-load-corrupt-tail-max-size
aof-rewrite-incremental-fsync aof-timestamp-enabled aof-use-rdb-preamble appendfsync
array-slice-size array-sparse-kmax array-sparse-kmin auto-aof-rewrite-min-size
auto-aof-rewrite-percentage busy-reply-threshold client-query-buffer-limit
cluster-allow-pubsubshard-when-down cluster-allow-reads-when-down cluster-allow-replica-migration
cluster-announce-bus-port cluster-announce-client-port cluster-announce-client-tls-port
cluster-announce-port cluster-announce-tls-port cluster-blacklist-ttl
cluster-compatibility-sample-ratio cluster-config-save-behavior cluster-databases
cluster-link-sendbuf-limit cluster-manual-failover-timeout cluster-message-gossip-perc
cluster-migration-barrier cluster-node-timeout cluster-ping-interval cluster-port
cluster-preferred-endpoint-type cluster-replica-no-failover cluster-replica-validity-factor
cluster-require-full-coverage cluster-slave-no-failover cluster-slave-validity-factor
cluster-slot-migration-handoff-max-lag-bytes cluster-slot-migration-log-max-len
cluster-slot-migration-max-archived-tasks cluster-slot-migration-sync-buffer-drain-timeout
cluster-slot-migration-write-pause-timeout cluster-slot-stats-enabled
commandlog-execution-slower-than commandlog-large-reply-max-len commandlog-large-request-max-len
commandlog-reply-larger-than commandlog-request-larger-than commandlog-slow-execution-max-len
crash-log-enabled crash-memcheck-enabled daemonize disable-thp dual-channel-replication-enabled
dynamic-hz enable-debug-assert enable-debug-command enable-module-command enable-protected-configs
events-per-io-thread extended-redis-compatibility gopher-enabled hash-max-listpack-entries
hash-max-listpack-value hash-max-ziplist-entries hash-max-ziplist-value hide-user-data-from-log
hll-sparse-max-bytes hz import-mode io-threads io-threads-always-active io-threads-do-reads
jemalloc-bg-thread key-load-delay key-memory-histograms latency-monitor-threshold latency-tracking
lazyexpire-nested-arbitrary-keys lazyfree-lazy-eviction lazyfree-lazy-expire
lazyfree-lazy-server-del lazyfree-lazy-user-del lazyfree-lazy-user-flush lfu-decay-time
lfu-log-factor list-compress-depth list-max-listpack-size list-max-ziplist-entries
list-max-ziplist-size list-max-ziplist-value loading-process-events-interval-bytes log-format
log-timestamp-format lookahead lua-enable-deprecated-api lua-enable-insecure-api
lua-replicate-commands lua-time-limit max-new-connections-per-cycle
max-new-tls-connections-per-cycle maxmemory-clients maxmemory-eviction-tenacity maxmemory-samples
min-io-threads-avoid-copy-reply min-replicas-max-lag min-slaves-max-lag
min-string-size-avoid-copy-reply min-string-size-avoid-copy-reply-threaded mptcp
no-appendfsync-on-rewrite oom-score-adj prefetch-batch-max-size propagation-error-behavior
proto-max-bulk-len rdb-del-sync-files rdb-key-save-delay rdb-save-incremental-fsync
rdb-version-check rdbchecksum rdbcompression rdma-completion-vector rdma-port rdma-rx-size
repl-backlog-size repl-backlog-ttl repl-disable-tcp-nodelay repl-diskless-load repl-diskless-sync
repl-diskless-sync-delay repl-diskless-sync-max-replicas repl-mptcp repl-ping-replica-period
repl-ping-slave-period repl-rdb-channel repl-timeout replica-announce-port replica-announced
replica-full-sync-buffer-limit replica-ignore-disk-write-errors replica-ignore-maxmemory
replica-lazy-flush replica-priority replica-read-only replica-serve-stale-data sanitize-dump-payload
set-max-intset-entries set-max-listpack-entries set-max-listpack-value set-proc-title
shutdown-timeout slave-announce-port slave-ignore-maxmemory slave-lazy-flush slave-priority
slave-read-only slave-serve-stale-data slot-migration-max-failover-repl-bytes slowlog-entry-max-argc
slowlog-entry-max-string-len slowlog-log-slower-than slowlog-max-len socket-mark-id
stop-writes-on-bgsave-error stream-idmp-duration stream-idmp-maxsize stream-node-max-bytes
stream-node-max-entries supervised syslog-enabled syslog-facility tcp-backlog tcp-keepalive
tls-auth-clients-user tls-auto-reload-interval tls-cluster
tls-prefer-server-ciphers tls-replication tls-session-cache-size tls-session-cache-timeout
tls-session-caching tracking-table-max-keys use-exit-on-panic
vset-force-single-threaded-execution watchdog-period zset-max-listpack-entries
zset-max-listpack-value zset-max-ziplist-entries zset-max-ziplist-value
"""
# These take one value, which may be empty or contain spaces.
_TEXTS = """
aof-rewrite-cpulist aof_rewrite_cpulist availability-zone bgsave-cpulist bgsave_cpulist
bind-source-addr bio-cpulist bio_cpulist cluster-announce-client-ipv4 cluster-announce-client-ipv6
cluster-announce-hostname cluster-announce-human-nodename cluster-announce-ip cluster-config-file
debug-context hash-seed ignore-warnings locale-collate logfile masterauth masteruser pidfile
primaryauth primaryuser proc-title-template replica-announce-ip server-cpulist server_cpulist
slave-announce-ip syslog-ident tls-ca-cert-dir tls-ciphers
tls-ciphersuites tls-client-cert-file tls-client-key-file tls-client-key-file-pass
tls-dh-params-file tls-key-file-pass tls-protocols unixsocketgroup
"""
_SHUTDOWN_FLAGS = "((default|save|nosave|now|force|safe|failover)( |$))+"

# These take several values. The pattern matches them when they are joined with spaces.
IGNORED_LISTS = {
    "client-output-buffer-limit": r"((normal|slave|replica|pubsub)( \d\w*){3}( |$))+",
    "latency-tracking-info-percentiles": r"[\d. ]*",
    "oom-score-adj-values": r"([-+]?\d+( |$)){3}",
    "rdma-bind": r"[-\da-f.:* ]*",
    "shutdown-on-sigint": _SHUTDOWN_FLAGS,
    "shutdown-on-sigterm": _SHUTDOWN_FLAGS,
}
IGNORED = {
    **dict.fromkeys(_WORDS.split(), r"(-?\d|[a-z])[\w.%-]*|"),
    **dict.fromkeys(_TEXTS.split(), r".*"),
    **IGNORED_LISTS,
}
