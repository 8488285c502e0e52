<?php
// phpredis gives up on a client whose reconnection has failed, so each error leads to a new client.

function primary(string $password): array
{
    foreach (explode(',', getenv('SENTINELS')) as $host) {
        try {
            $sentinel = new RedisSentinel($host, 26379, 0, null, 0, 0, $password);
            return $sentinel->getMasterAddrByName('mymaster');
        } catch (RedisException $error) {
        }
    }
    throw $error;
}

function connect(): Redis
{
    ['host' => $host, 'port' => $port, 'pass' => $password] = parse_url(getenv('REDIS_URL'));
    if (getenv('SENTINELS')) {
        [$host, $port] = primary($password);
    }
    $client = new Redis();
    getenv('TIMEOUTS') ? $client->connect($host, $port, 2, null, 0, 15) : $client->connect($host, $port);
    $client->auth($password);
    return $client;
}

while ($argv[1] === 'subscribe') {
    try {
        connect()->subscribe(['news'], fn ($client, $channel, $message) => print("$message\n"));
    } catch (RedisException $error) {
        echo "error: {$error->getMessage()}\n";
        usleep(100_000);
    }
}
while ($line = trim((string) fgets(STDIN))) {
    try {
        $client ??= connect();
        $client->clearLastError();
        $words = explode(' ', $line);
        $reply = count($words) === 1 ? $client->lPop($line) : $client->rPush(...$words);
        // Both an error and an empty list give false.
        if ($client->getLastError() || (count($words) > 1 && !$reply)) {
            echo 'failed: ', trim((string) $client->getLastError()), "\n";
        } else {
            echo count($words) === 1 ? "ok $reply" : 'ok', "\n";
        }
    } catch (RedisException $error) {
        $client = null;
        echo $error->getMessage(), "\n";
    }
}
