# Why an answer through the router may differ from one without it. A difference has a reason if each of its lines, `-` for the direct
# run and `+` for the one through the router, matches one of `lines`. Without `files` the reason holds for every file.
- because: >-
    Servers do not replicate `default_storage_engine`. A table that names no engine has the replica's own there, and `SHOW CREATE TABLE`
    is answered by a replica.
  lines: ['^[-+]\) ENGINE=\w+ ', '^[-+] *\(?(SUB)?PARTITION .* ENGINE = \w+[,)]*$']
- because: >-
    How many rows `EXPLAIN` expects is each server's own estimate: InnoDB samples pages, at moments of its own. A replica answers, as it would
    answer the query, and may expect another number and so choose another plan.
  lines: ['^[-+]\d+\t[A-Z ]+\t', '^[-+]Handler_mrr_(key|rowid)_refills\t\d$']
- because: >-
    The row in an error about a procedure's argument is what the last statement of the connection has counted, and that may have been the
    router's own (docs/mysql-router.md, "Differences from a single server").
  files: [sp-vars]
  lines: ['^[-+]ERROR \w+: .* at row \d+$']
- because: >-
    Without a `FLUSH STATUS` before, `SHOW STATUS` counts one of the session's connections (docs/mysql-router.md, "Differences from a single server").
  files: [empty_table]
  lines: ['^[-+]Empty_queries\t\d+$']
- because: >-
    Rows that are equal in what they are sorted by come in any order.
  files: [fulltext_order_by]
  by_chance: true
  lines: ['^[-+][a-z-]+\t\d\.\d+$']
- because: >-
    `EXPLAIN FORMAT=JSON`, the optimizer trace and `TABLE_ROWS` show the estimates of the server that answers.
  files: [opt_trace, partition_key_cache, rowid_filter]
  by_chance: true
  lines: ['^[-+] *("|[\[\]{}])', '^[-+]\d+\t[A-Z ]+\t', '^[-+]p\d\tsp\d\t\d+$']
- because: >-
    The costs in the optimizer trace follow from the estimates of the server that answers.
  files: [opt_trace_index_merge]
  by_chance: true
  lines: ['^[-+] *"\w*cost": [\d.]+,?$']
- because: >-
    Rows of a query without `ORDER BY` come in any order.
  files: [grant_explain_non_select, vcol.vcol_ins_upd_myisam]
  by_chance: true
  lines: ['^[-+](-?\d+|NULL)(\t.*)?$']
- because: >-
    Counters belong to one server. Reads on replicas are missing from the primary's, and it also counts Quorate's own statements.
  files: [information_schema_stats, mix2_myisam, userstat-badlogin-4824]
  by_chance: true
  lines: ['^[-+]test\tjust_a_test\t', '^[-+](Binlog_cache_use|foo)\t\d+$']
- because: >-
    `SET GLOBAL max_allowed_packet` changes only the primary, and the router cannot carry it to a replica, because the session's value
    is read-only (docs/mysql-router.md, "Session state").
  files: [func_compress, func_sformat]
  lines: ['^[-+](\d+|NULL)$', '^[-+]Warning\t(1256|1301)\t']
- because: >-
    A server parses a virtual column's expression when it first opens the table, with that session's settings, and warns only then.
    On a replica, that happens in another statement.
  files: [vcol.not_supported, vcol.wrong_arena]
  by_chance: true
  lines: ['^[-+]1\t2\t0\.3+0*$', '^[-+]Warnings:$', '^[-+]Warning\t1292\t']
- because: >-
    `CREATE TABLE … SELECT` is replicated as a table definition, which has no display length for `DOUBLE` and a default for every
    nullable column.
  files: [func_group, metadata, ps_4heap]
  lines: ['^[-+]def\ttest\t(\S+\t){4}5\t\d+\t', '^[-+]  `MAX\(id\)` int\(11\)']
- because: >-
    The router evaluates the id of a `KILL`, and refuses subqueries and sequences with other errors than the server's.
  files: [parser]
  lines: ['^[-+]ERROR \w+: (KILL |Unknown SEQUENCE)', "^\\+mysqltest: .* query 'KILL "]
- because: >-
    Sessions are listed with the address from which they reach the router, and not as `localhost`, which the test filters by.
  files: [events_processlist]
  lines: ['^\+#\tu\t127\.0\.0\.1\t']
- because: >-
    A client that sets `session_track_…` gets every report from then on (docs/mysql-router.md, "Differences from a single server").
  files: [mysqltest_tracking_info]
  lines: ['^\+(-- .*|\*|)$', '^-character_set_connection$']
- because: >-
    The router does not carry what `init_connect` sets on the primary to a replica, and a profile that starts at the login includes the
    router's own statements (docs/mysql-router.md, "Differences from a single server").
  files: [nested_profiling]
  lines: ['^[-+](2\t3|NULL\tNULL)$', '^[-+]\d\t#\t']
- because: >-
    Profiles and optimizer traces show the write tag (docs/mysql-router.md, "Differences from a single server").
  files: [opt_trace, profiling]
  lines: ['^[-+]\d+\t#\t', '^(-|\+/\*q:\w+\*/)(UPDATE|insert) ']
- because: >-
    `information_schema.PROCESSLIST` has the primary's thread ids, not those of `SELECT CONNECTION_ID()`, and a pooled connection stays
    listed after its client has left (docs/mysql-router.md, "Find and kill statements"). The test times out and prints the list.
  files: [aborted_clients, grant_kill, sp-threads]
  lines:
    - '^\+(\d+\t\w+\t(localhost|127\.0\.0\.1:\d+)\t|Id\tUser\t|SHOW PROCESSLIST;|# Number of sessions|where user|id=\d+ AND)'
    - '^\+.*(Timeout in wait_|wait_until_count_sessions\.inc|included from )'
    - '^-(foo$|Waiting for table metadata lock|SELECT VARIABLE_VALUE|VARIABLE_VALUE|[01]$|(dis)?connect|KILL |ERROR 70100|FLUSH STATUS)'
- because: >-
    The router refuses pre-4.1 password hashes (docs/security.md), and its own queries at a login count in `Com_select`, which ends the test.
  files: [change_user]
  lines:
    - '^[-+].*(test_oldpw|test_nopw|(?i:com_select)|secure_auth|now\(\)|2010-10-10)'
    - '^[-+](Warnings:|Variable_name\tValue|change_user|[01])$'
- because: >-
    A reset takes the server's current global values. The router reads them with one query, which counts in `Com_select`.
  files: [reset_connection]
  lines: ['^-Com_select\t0$', '^\+Com_select\t1$']
