-- A source with the data and definitions that a logical copy is most likely to change.
SET NAMES utf8mb4, sql_mode = 'NO_AUTO_VALUE_ON_ZERO';
DELETE FROM mysql.global_priv WHERE User = '';
FLUSH PRIVILEGES;
CREATE USER mover IDENTIFIED BY 'secret', app IDENTIFIED BY 'secret', boss IDENTIFIED BY 'secret';
GRANT ALL ON *.* TO mover, boss WITH GRANT OPTION;
CREATE USER web@'web1.example.com' IDENTIFIED BY 'secret';
CREATE USER retired IDENTIFIED BY 'secret' ACCOUNT LOCK;

CREATE DATABASE shop CHARACTER SET latin1;
USE shop;
CREATE TABLE ledger (id BIGINT PRIMARY KEY);
CREATE TABLE audit (id BIGINT);
CREATE TRIGGER audited AFTER INSERT ON ledger FOR EACH ROW INSERT INTO audit VALUES (NEW.id);
CREATE VIEW v1 AS SELECT id FROM ledger;
CREATE VIEW v2 AS SELECT id FROM v1;
CREATE PROCEDURE total() SELECT COUNT(*) FROM v2;
CREATE EVENT daily ON SCHEDULE EVERY 1 DAY DO DO 1;
CREATE ROLE writer;
GRANT INSERT ON shop.ledger TO writer;
GRANT writer TO app;
SET DEFAULT ROLE writer FOR app;

CREATE SEQUENCE numbers NOCACHE;
DO NEXTVAL(numbers);
CREATE TABLE legacy (n INT) ENGINE = Aria;
INSERT INTO legacy VALUES (1);
CREATE TABLE types (
    id INT AUTO_INCREMENT PRIMARY KEY, f FLOAT, d DOUBLE, n DECIMAL(30, 10), bits BIT(64), e ENUM('2', '1'), s SET('a', 'b'),
    latin TEXT, sjis TEXT CHARACTER SET sjis, wide TEXT CHARACTER SET utf16, b LONGBLOB, j JSON, p POINT, u UUID, ip INET6,
    t TIMESTAMP(6) NULL, day DATE, y YEAR, hidden INT INVISIBLE, twice DOUBLE AS (f * 2) STORED
);
INSERT INTO types (id, f, d, n, bits, e, s, latin, sjis, wide, b, j, p, u, ip, t, day, y, hidden) VALUES (
    0, 1.2345678, 1e0 / 3, -1.5, ~0, '1', 'a,b', x'E981', x'955C', '😀', x'00275CE25C0D0AFF', '{"a": "é"}', POINT(1, 2), UUID(),
    '2001:db8::1:2:34', NOW(6), '0000-00-00', 0, 7
);
INSERT INTO types (id) VALUES (1);

CREATE DATABASE `-it's ``ö`;
CREATE TABLE `-it's ``ö`.`a;b` (`c``d` INT) SELECT 1 AS `c``d`;
