# Why an answer through the router may differ from one without it. A difference has a reason if each of its lines, `-` for the direct
# run and `+` for the one through the router, matches one of `lines`. Without `files` the reason holds for every file.
- because: >-
    Servers do not replicate `default_storage_engine`. A table that names no engine has the replica's own there, and `SHOW CREATE TABLE`
    is answered by a replica.
  lines: ['^[-+]\) ENGINE=\w+ ', '^[-+] *\(?(SUB)?PARTITION .* ENGINE = \w+[,)]*$']
- because: >-
    How many rows `EXPLAIN` expects is each server's own estimate: InnoDB samples pages, at moments of its own. A replica answers, as it would
    answer the query, and may expect another number and so choose another plan.
  files: [derived_opt, explain_non_select, myisam_mrr, negation_elimination, partition_column, partition_mrr_myisam, subselect_extra, subselect_sj_nonmerged]
  by_chance: true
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
