<?php
// A worker that renews its lock with heartbeats instead of reading a stream.
// If the worker hangs or crashes, the lock ends shortly before its TTL.
//
//   php heartbeat.php KEY [STEPS]

$url = getenv('LOCKSIDECAR_URL') ?: 'http://localhost:5625';
$key = $argv[1];
$steps = (int) ($argv[2] ?? 1000);
$ttl = 6; // seconds; a step of work must take less than a third of it

// Sends a request and returns the status code and the decoded body.
function call(string $method, string $path, array $parameters): array
{
    global $url;
    $response = file_get_contents($url . $path, false, stream_context_create(['http' => [
        'method' => $method,
        'header' => 'Content-Type: application/x-www-form-urlencoded',
        'content' => http_build_query($parameters),
        'ignore_errors' => true, // also read the body of an error response
        'timeout' => 70, // seconds; at least 10 more than the wait for the lock
    ]]));
    if ($response === false) {
        return [0, null];
    }
    preg_match('#^HTTP/\S+ (\d+)#', $http_response_header[0], $found);
    return [(int) $found[1], json_decode($response, true)];
}

$path = '/locks/' . rawurlencode($key);
[$status, $grant] = call('POST', $path, ['renew' => 'false', 'ttl' => "{$ttl}s", 'wait' => '1m']);
if ($status !== 201) {
    fwrite(STDERR, "not acquired: {$grant['code']}\n");
    exit(75);
}
$identity = ['fencing_token' => $grant['fencing_token']];
echo "held {$grant['fencing_token']}\n";

$lastHeartbeat = hrtime(true);
for ($step = 0; $step < $steps; $step++) {
    usleep(50_000); // one step of work
    if (hrtime(true) - $lastHeartbeat < $ttl * 1e9 / 3) {
        continue;
    }

    // A 503 extends nothing, so do no more work until a heartbeat succeeds.
    while (true) {
        $lastHeartbeat = hrtime(true);
        [$status] = call('PATCH', $path, $identity);
        if ($status !== 503) {
            break;
        }
        usleep(500_000);
    }
    if ($status !== 200) {
        echo "lost\n";
        exit(76);
    }
}

// A 503 means that the store has not confirmed the release yet.
for ($try = 0; $try < 60; $try++) {
    [$status] = call('DELETE', $path, $identity);
    if ($status !== 503) {
        break;
    }
    usleep(500_000);
}
echo $status === 204 ? "done\n" : "lost\n";
exit($status === 204 ? 0 : 76);
