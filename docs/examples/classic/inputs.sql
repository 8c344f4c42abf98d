-- Writes the inputs to the working directory. Scale 25,000 has 6,000,000 items and 300 MB of lines.
--   cat inputs.sql answers.sql | (cd testdata && SCALE=1 duckdb && rm *.parquet)
create macro scaled(n) as n * getenv('SCALE')::int;
create macro draw(i, salt, n) as (hash(hash(i) // 2 + salt) % n::ubigint)::int;
create macro placed(ord) as date '1992-01-01' + draw(ord, 1, 2400);
create table customers as select i::int cust, ['BUILDING', 'AUTO', 'HOUSE', 'MACHINE', 'FURNITURE'][1 + i % 5] segment from range(scaled(6)) t(i);
create table orders as select i::int ord, draw(i, 2, scaled(7)) cust, placed(i)::text "day" from range(scaled(60)) t(i);
create table items as select (i // 4)::int ord, 1 + draw(i, 3, 50) qty, 100 + draw(i, 4, 99999) price, draw(i, 5, 11) disc,
    ['A', 'N', 'R'][1 + draw(i, 6, 3)] flag, ['F', 'O'][1 + draw(i, 7, 2)] status,
    (placed(i // 4) + draw(i, 8, 120 + 1000 // scaled(1)))::text ship from range(scaled(240)) t(i);
create table events as select draw(i, 9, 1 + draw(i, 10, scaled(15))) "user", draw(i, 11, 20000) "at" from range(scaled(80)) t(i);
create table edges as select (i % scaled(8))::int src, draw(i, 12, scaled(8)) dst from range(scaled(40)) t(i);
create table points as select draw(i, 13, 100000) / 1000 x, draw(i, 14, 100000) / 1000 y from range(scaled(30)) t(i);
create table lines as select md5(i::text)[:10] k, (sha256(i::text) || md5(i || 'x'))[:88] v from range(scaled(120)) t(i);
copy lines to 'lines.txt' (header false, delimiter '\t');
copy customers to 'customers.csv'; copy customers to 'customers.parquet';
copy orders to 'orders.csv'; copy orders to 'orders.parquet';
copy items to 'items.csv'; copy items to 'items.parquet';
copy events to 'events.csv'; copy events to 'events.parquet';
copy edges to 'edges.csv'; copy edges to 'edges.parquet';
copy points to 'points.csv'; copy points to 'points.parquet';
