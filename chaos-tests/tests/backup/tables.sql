SET sql_mode = '';
CREATE DATABASE shop CHARACTER SET latin1;
USE shop;
CREATE SEQUENCE ids MINVALUE 0 START WITH 0 CACHE 1001;
-- MariaDB 10.11 does not log a sequence that advances through the column default of a foreign key's parent table.
DO NEXTVAL(ids);
CREATE TABLE parent (id INT AUTO_INCREMENT PRIMARY KEY);
CREATE TABLE `it``ems` (
  id INT PRIMARY KEY DEFAULT NEXTVAL(ids), parent INT, f FLOAT, d DOUBLE, u UUID, ip INET6, bits BIT(9), e ENUM('2', '1'), y YEAR,
  g POINT, latin VARCHAR(9), wide CHAR(4) CHARACTER SET utf16, j JSON, ts TIMESTAMP(3) NULL, day DATE, b MEDIUMBLOB,
  twice INT AS (f * 2) STORED, hidden INT INVISIBLE DEFAULT 3,
  CONSTRAINT owner FOREIGN KEY (parent) REFERENCES parent (id)
);
CREATE TABLE child (item INT PRIMARY KEY, FOREIGN KEY (item) REFERENCES `it``ems` (id));
CREATE TABLE prices (id INT PRIMARY KEY, price INT) WITH SYSTEM VERSIONING;
CREATE TABLE sessions (id INT PRIMARY KEY) ENGINE=MEMORY;
INSERT INTO parent VALUES (1), (2);
UPDATE parent SET id = 0 WHERE id = 2;
INSERT INTO `it``ems` () VALUES ();
INSERT INTO `it``ems` (parent, f, d, u, ip, bits, e, y, g, latin, wide, j, ts, day, b, hidden)
  SELECT 1, 1.2345678, 0.1e0 + 0.2e0, UUID(), '::1', 257, '1', 0, POINT(1, 2), X'e4', '😀', '{}', NOW(3), '0000-00-00',
    CONCAT(REPEAT(X'00275ce25cff22', 20000), '; SET sql_log', '_bin=0'), seq
  FROM seq_1_to_5;
INSERT INTO child VALUES (1);
INSERT INTO prices VALUES (1, 10);
INSERT INTO sessions VALUES (1);
CREATE TRIGGER shop.stamp BEFORE INSERT ON shop.`it``ems` FOR EACH ROW SET NEW.latin = 'ä''\\';
CREATE FUNCTION answer() RETURNS INT DETERMINISTIC RETURN 42;
CREATE VIEW z_items AS SELECT id FROM `it``ems`;
CREATE VIEW a_count AS SELECT COUNT(*) AS n FROM z_items;
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DO SET @ran = 1;
