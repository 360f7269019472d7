-- The tables of the guide's snippets. Each test begins with this.
DROP TABLE IF EXISTS account, attempt, point, product;
CREATE TABLE account AS SELECT 7 AS id, 100 AS balance;
CREATE TABLE point (customer integer CHECK (customer > 0));
CREATE TABLE product (id bigint, name text);
CREATE TABLE attempt (id text);
