# Why a test of Redis's suite may pass directly and not through the router. A difference is the line `NAME: what the test said`; it has a
# reason if it matches one of `lines`. `files` are runs: the file, and how many masters are behind the router. The suite cuts ten
# characters off an error that a test did not expect. What users need to know of these is in docs/redis-router.md.
- because: The router's error does not repeat the byte that it found instead of `$`.
  files: [unit/protocol@3]
  lines: ['^[^:]+: Expected .ERR Protocol error: expected .\$.. to match']
- because: >-
    The router queues a transaction itself and sends it at `EXEC`. What a server refuses at once (out of memory, busy with a script,
    `SAVE`) is refused at `EXEC` instead, and nothing is executed.
  files: [unit/multi@1, unit/multi@3]
  lines: ['(script timeout|OOM|use-memory command should fail|queueing commands #2|^MULTI with SAVE): skipped$']
- because: The router refuses `SHUTDOWN` with its own error, and `CONFIG SET` in a transaction, since it concerns all masters.
  files: [unit/multi@1, unit/multi@3]
  lines: ['^MULTI with (SHUTDOWN|config error): skipped$']
- because: >-
    It watches keys of two slots, which a server refuses too. It passes directly only because the test before it, which is skipped here,
    leaves the client in a mode that ignores errors.
  files: [unit/multi@1, unit/multi@3]
  lines: ['^Flushall while watching several keys by one client: Keys in request don.t hash']
- because: >-
    The router answers `PING` itself, so it never says `BUSY`; other commands wait for a master that runs a script. `SCRIPT KILL` and
    `FUNCTION KILL` work (`rare_commands_work_as_at_one_server`).
  files: [unit/scripting@1, unit/functions@1]
  lines: ['^(Timedout .*|FUNCTION - test (function|script) kill.*): skipped$']
- because: Clients share connections, so `MONITOR` and `CLIENT REPLY`, `TRACKING` and `UNBLOCK` are refused.
  files: [unit/pubsub@1, unit/pubsub@3, unit/other@3, unit/introspection@1, unit/type/list@1]
  lines: [' (REPLY|TRACKING|UNBLOCK) is not possible through this router', 'MONITOR.*: R is about one server']
- because: >-
    `CLIENT LIST` and `CLIENT INFO` describe the asking client only, with a few fields. `CLIENT KILL` is refused, and a server counts
    shared connections instead of clients.
  files: [unit/introspection@1]
  lines: ['^(CLIENT (INFO|LIST|KILL)|After CLIENT SETNAME, connection can still be closed)[^:]*: Expected ']
- because: '`PUBLISH` counts the subscribers at one master, and `PUBSUB NUMPAT` counts a pattern once for each master that has it.'
  files: [unit/pubsub@3]
  lines: ['^(PUBLISH/P?SUBSCRIBE|NUMPATs) [^:]+: Expected .\d. to be equal to .\d.']
- because: >-
    They subscribe to the pattern `*`. Only names that begin with `__key` get the keyspace notifications of all masters; with one master
    these tests run.
  files: [unit/pubsub@3]
  lines: ['^Keyspace notifications: .*: skipped$']
- because: >-
    The test sends `EXEC` and, without waiting for the reply, changes the watched key on another connection. Before a watched `EXEC` the
    router confirms the master, so the change may come first.
  files: [unit/type/list@1]
  by_chance: true
  lines: ['^BRPOPLPUSH does not affect WATCH while still blocked: Expected .somevalue.']
- because: >-
    The tests unsubscribe from everything and, without waiting for the confirmation, publish on another connection. The message may
    reach the server first.
  files: [unit/pubsub@1]
  by_chance: true
  lines: ['^PUBLISH/P?SUBSCRIBE after P?UNSUBSCRIBE without arguments: Expected .0. to be equal to .1.']
- because: >-
    The tests send a blocking read and change its key on another connection, without waiting until the reader is blocked. The router
    first opens a connection for the reader, so the change may come first (`rare_commands_work_as_at_one_server` waits).
  files: [unit/type/stream-cgroups@1]
  by_chance: true
  lines: ['^Blocking XREAD(GROUP)?: (key deleted|key type changed with \w+|flushed DB): .*(NOGROUP|wrong kind of value)']
