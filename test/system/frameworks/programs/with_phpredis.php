<?php
function open_session(string $port, string $id): void {
    session_save_path("tcp://127.0.0.1:$port");
    session_id($id);
    session_start() || throw new Exception('the session does not start');
}

ini_set('session.save_handler', 'redis');
ini_set('session.use_cookies', '0');
ini_set('session.cache_limiter', '');
ob_start();

foreach (['0', '1'] as $locks) {
    ini_set('redis.session.locking_enabled', $locks);
    $id = bin2hex(random_bytes(16));
    foreach ([getenv('ENTRY_PORT'), getenv('OTHER_PORT'), getenv('ENTRY_PORT')] as $visits => $port) {
        open_session($port, $id);
        ($_SESSION['visits'] ?? 0) === $visits || throw new Exception('the session has lost a visit');
        $_SESSION['visits'] = $visits + 1;
        session_write_close();
    }
    echo $locks ? "passed: sessions with locks\n" : "passed: sessions\n";
}

$redis = new Redis();
$redis->connect('127.0.0.1', (int) getenv('ENTRY_PORT'));
$redis->multi()->set('php:a', 1)->set('php:b', 2)->get('php:a')->exec() === [true, true, '1']
    || throw new Exception('the transaction has failed');
echo "passed: MULTI over two keys\n";
