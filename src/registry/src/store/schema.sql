CREATE TABLE IF NOT EXISTS registry_models (
  model VARCHAR(128) NOT NULL PRIMARY KEY,
  last_version BIGINT UNSIGNED NOT NULL COMMENT 'the highest number ever reserved',
  last_digest CHAR(64) NOT NULL COMMENT 'the content that it was reserved for'
) ENGINE=InnoDB CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS registry_versions (
  model VARCHAR(128) NOT NULL,
  version BIGINT UNSIGNED NOT NULL,
  digest CHAR(64) NOT NULL,
  size BIGINT UNSIGNED NOT NULL,
  author TEXT NOT NULL,
  created_ms BIGINT UNSIGNED NOT NULL,
  manifest LONGTEXT NOT NULL,
  PRIMARY KEY (model, version)
) ENGINE=InnoDB CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS registry_chunks (
  digest CHAR(64) NOT NULL PRIMARY KEY,
  object VARCHAR(128) NOT NULL,
  size BIGINT UNSIGNED NOT NULL,
  suspect BOOLEAN NOT NULL COMMENT 'failed verification, so the next push uploads it again',
  used_ms BIGINT UNSIGNED NOT NULL COMMENT 'when a push last needed it'
) ENGINE=InnoDB CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS registry_version_chunks (
  model VARCHAR(128) NOT NULL,
  version BIGINT UNSIGNED NOT NULL,
  digest CHAR(64) NOT NULL,
  PRIMARY KEY (model, version, digest),
  KEY (digest)
) ENGINE=InnoDB CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS registry_pools (
  pool VARCHAR(128) NOT NULL PRIMARY KEY,
  state LONGTEXT NOT NULL
) ENGINE=InnoDB CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS registry_events (
  id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY,
  at_ms BIGINT UNSIGNED NOT NULL,
  pool VARCHAR(128) NOT NULL,
  model VARCHAR(128) NOT NULL,
  author TEXT NOT NULL,
  request_id VARCHAR(128),
  event MEDIUMTEXT NOT NULL,
  KEY (request_id)
) ENGINE=InnoDB CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS registry_schema (
  id INT NOT NULL PRIMARY KEY,
  version INT UNSIGNED NOT NULL
) ENGINE=InnoDB;

INSERT IGNORE INTO registry_schema VALUES (1, 1);
